apiVersion: v1
kind: ServiceAccount
metadata:
  name: alert-receiver
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: alert-receiver
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegations]
  # The plugin needs get to compare a repeated alert with the existing job, and list and patch to cancel jobs.
  verbs: [create, get, list, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: alert-receiver
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: alert-receiver
subjects:
- kind: ServiceAccount
  name: alert-receiver
