apiVersion: v1
kind: Namespace
metadata:
  name: books
---
# A RoleBinding grants the ClusterRole's rights in this namespace only.
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: delegation-operator-manager
  namespace: books
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: delegation-operator-manager-role
subjects:
- kind: ServiceAccount
  name: delegation-operator-controller-manager
  namespace: delegation-operator-system
---
# Without list and watch the manager would read Secrets once a minute.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: delegation-operator-secrets
  namespace: books
rules:
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: delegation-operator-secrets
  namespace: books
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: delegation-operator-secrets
subjects:
- kind: ServiceAccount
  name: delegation-operator-controller-manager
  namespace: delegation-operator-system
