# Syncs a team's RemoteAgents and Delegations into the namespace finance, with the rights of that namespace's admin.
# Create the namespace and the GitRepository first. Each job needs a messageId and a notAfter.
#
# Add neither dependsOn, nor wait, nor healthChecks. Flux applies no further commit while it waits, so an agent that is
# down, a question without a reply or a job that waits for its notBefore would hold back every cancellation.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: finance
  namespace: flux-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: flux
  namespace: finance
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: admin}
subjects:
- {kind: ServiceAccount, name: finance, namespace: flux-system}
---
# With the approver policy, this binding allows replies from Git.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: flux-approver
  namespace: finance
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: delegation-operator-approver}
subjects:
- {kind: ServiceAccount, name: finance, namespace: flux-system}
---
# The RemoteAgents have their own Kustomization, so that you can suspend an agent while the manifest of a job is refused.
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
  serviceAccountName: finance
  interval: 10m
  prune: true
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: finance-delegations
  namespace: flux-system
spec:
  sourceRef:
    kind: GitRepository
    name: finance
  path: ./delegations
  targetNamespace: finance
  serviceAccountName: finance
  interval: 10m
  prune: true
  commonMetadata:
    annotations:
      # Keeps what a user sets with kubectl. Otherwise Flux would try to undo a cancellation, and every sync would fail.
      kustomize.toolkit.fluxcd.io/ssa: merge
