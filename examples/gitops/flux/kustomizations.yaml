# The RemoteAgents. Dependent Kustomizations wait until they are ready.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: finance-agents
  namespace: flux-system
spec:
  sourceRef:
    kind: GitRepository
    name: finance
  path: ./agents
  targetNamespace: finance
  interval: 10m
  prune: true
  wait: true
  timeout: 2m
---
# The Delegations. They are healthy once delivered, so a long task blocks nothing.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: finance-delegations
  namespace: flux-system
spec:
  dependsOn:
  - name: finance-agents
  sourceRef:
    kind: GitRepository
    name: finance
  path: ./delegations
  targetNamespace: finance
  interval: 10m
  prune: true
  wait: true
  timeout: 5m
  healthCheckExprs:
  - apiVersion: a2a.delegation.dev/v1alpha1
    kind: Delegation
    failed: has(status.conditions) && status.conditions.exists(c, c.type == 'Stalled' && c.status == 'True')
    current: >-
      has(status.conditions) && status.conditions.exists(c, c.type == 'Ready' && c.status == 'True' ||
      c.type == 'Delivered' && c.status == 'True')
