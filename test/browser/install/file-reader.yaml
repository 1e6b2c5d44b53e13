# Stands in for the role view, which is empty without kube-controller-manager.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: file-reader
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
