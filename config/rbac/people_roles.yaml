# What people may do. The first three become part of the roles view, edit and admin
# that a cluster has, so that whoever may work in a namespace may delegate in it.
# Nobody has delegations/status, delegationschedules/status or remoteagents/status:
# what agents accepted and said is on record there, and believed.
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
# RemoteAgents are not here: who writes them decides where a namespace's Secrets go.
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
# For who answers what agents ask. It is part of no other role, and has an effect
# where config/policy is applied: there a Delegation with continues can be created
# by who has the verb approve, and by nobody else.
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
