# Roles for people. The first three are aggregated into view, edit and admin. None may write a status,
# because the operator trusts it as the record of what agents accepted.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: view
  labels:
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegations
  - delegationschedules
  - remoteagents
  verbs:
  - get
  - list
  - watch
---
# Editors can't write RemoteAgents, which decide where the namespace's Secrets are sent.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: edit
  labels:
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
rules:
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegations
  - delegationschedules
  verbs:
  - create
  - update
  - patch
  - delete
  - deletecollection
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: admin
  labels:
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
- apiGroups:
  - a2a.delegation.dev
  resources:
  - remoteagents
  verbs:
  - create
  - update
  - patch
  - delete
  - deletecollection
---
# For people who reply to questions; not aggregated. With config/policy, a reply requires the verb approve.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: approver
rules:
- apiGroups:
  - a2a.delegation.dev
  resources:
  - delegations
  verbs:
  - get
  - list
  - watch
  - create
  - approve
- apiGroups:
  - a2a.delegation.dev
  resources:
  - remoteagents
  verbs:
  - get
  - list
  - watch
# Large parts of a question are stored in ConfigMaps.
- apiGroups:
  - ""
  resources:
  - configmaps
  verbs:
  - get
