# A component that adds the proxy to an agent's pod. See docs/guides/deploy-an-agent.md#add-the-sidecar.
#
# It expects one Deployment with one replica, whose first container is the agent and listens on 127.0.0.1:8090,
# and one Service with targetPort 8080.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- claim.yaml
patches:
- path: pod.yaml
  target: {kind: Deployment}
- path: containers.yaml
  target: {kind: Deployment}
# Without this, a mesh or an ingress sends no polls to a pod that is draining.
- patch: |
    - {op: add, path: /spec/publishNotReadyAddresses, value: true}
  target: {kind: Service}

# A patch accepts any number of targets, even none, but a replacement needs exactly one source. So these fail the
# build unless there is one Deployment, and one Service that leads to the proxy.
replacements:
- source:
    kind: Deployment
    fieldPath: spec.template.spec.containers.[name=dedup-proxy].ports.[name=health].containerPort
  targets:
  - select: {kind: Deployment}
    fieldPaths:
    - spec.template.spec.containers.0.lifecycle.preStop.httpGet.port
- source:
    kind: Service
    fieldPath: spec.ports.[targetPort=8080].targetPort
  targets:
  - select: {kind: Deployment}
    fieldPaths:
    - spec.template.spec.containers.[name=dedup-proxy].ports.[name=a2a].containerPort
