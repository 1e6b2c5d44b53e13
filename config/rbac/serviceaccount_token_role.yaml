# config/default doesn't bind this role, since it gives the rights of all ServiceAccounts of a namespace.
# The namespace's admin does, with the command in the RemoteAgent's condition Ready.
# config/cluster-credentials binds it everywhere.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: serviceaccount-token-role
rules:
- apiGroups:
  - ""
  resources:
  - serviceaccounts/token
  verbs:
  - create
