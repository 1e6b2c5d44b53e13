---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: manager-role
rules:
- apiGroups:
  - ""
  resources:
  - configmaps
  verbs:
  - create
  - delete
  - get
  - list
  - update
  - watch
- apiGroups:
  - ""
  resources:
  - namespaces
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegationreceipts
  verbs:
  - create
  - delete
  - get
  - list
  - update
  - watch
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegations
  verbs:
  - create
  - delete
  - get
  - list
  - patch
  - watch
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegations/finalizers
  - delegationschedules/finalizers
  - remoteagents/finalizers
  verbs:
  - update
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegations/status
  - delegationschedules/status
  - remoteagents/status
  verbs:
  - patch
  - update
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegationschedules
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - a2a.delegation.dev
  resources:
  - remoteagents
  verbs:
  - get
  - list
  - patch
  - watch
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
