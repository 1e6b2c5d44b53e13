# The ADK example in a pod. See docs/guides/deploy-an-agent.md.
namespace: shop # also part of the cardURL in agent.yaml
resources:
- agent.yaml
- network-policy.yaml
images:
- name: clerk
  newName: localhost/clerk
  newTag: dev
