# A component that puts the proxy next to the agent, in the pod of each Deployment
# with the label a2a.delegation.dev/dedup-proxy=sidecar. The agent is expected at
# 127.0.0.1:8090 of its pod; the proxy serves port 8080, to which the Service has
# to lead. SQLite is on a volume for one node, so that a pod is stopped before the
# next is started. It is for one replica of one Deployment in a namespace; for
# more use PostgreSQL, as the sample deployment does.
#
#   components:
#   - examples/dedup-proxy/sidecar
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- claim.yaml
patches:
- path: sidecar.yaml
  target:
    kind: Deployment
    labelSelector: a2a.delegation.dev/dedup-proxy=sidecar
