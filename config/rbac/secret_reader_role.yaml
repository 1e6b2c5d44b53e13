# config/default doesn't bind this role. A namespace's admin does, with the command in the RemoteAgent's
# condition Ready. config/cluster-credentials grants all Secrets instead.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: secret-reader-role
rules:
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - get
