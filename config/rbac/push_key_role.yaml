# For the Secret with the key of the push tokens. RBAC can't limit create to a resource name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: push-key-role
  namespace: system
rules:
- apiGroups:
  - ""
  resources:
  - secrets
  resourceNames:
  - delegation-operator-push-key
  verbs:
  - get
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - create
