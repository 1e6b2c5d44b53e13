# The ADK example with the proxy as its sidecar. See docs/guides/deploy-an-agent.md.
namespace: shop # also part of the cardURL in agent.yaml
resources:
- agent.yaml
- network-policy.yaml
components:
- ../../dedup-proxy/sidecar
patches:
- path: proxy-flags.yaml
  target: {kind: Deployment}
images:
- name: clerk
  newName: localhost/clerk
  newTag: dev
- name: ghcr.io/delegation-dev/delegation-operator/manager
  newName: localhost/delegation-operator
  newTag: dev
