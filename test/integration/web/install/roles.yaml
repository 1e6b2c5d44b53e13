# Stands in for the role view, which is empty without kube-controller-manager.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: file-reader
rules:
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: approver-without-files
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegations]
  verbs: [get, list, watch, create, approve]
