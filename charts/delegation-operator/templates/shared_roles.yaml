{{- /* What a cluster has once. The names are fixed: conditions and refusals name them in the commands that they give. */ -}}
{{- if .Values.sharedRoles.create }}
{{- $aggregate := .Values.sharedRoles.aggregate }}
{{- /* Bound by a namespace's admin where RemoteAgents take credentials from Secrets. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-secret-reader-role") -}}
rules:
- apiGroups: [""]
  resources: [secrets]
  verbs: [get]
{{- /* Bound where RemoteAgents have spec.authentication.serviceAccountToken. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-serviceaccount-token-role") -}}
rules:
- apiGroups: [""]
  resources: [serviceaccounts/token]
  verbs: [create]
{{- /* For readers of the metrics, such as Prometheus. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-metrics-reader") -}}
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
{{- /* No role may write a status: the manager trusts it as the record of what agents accepted. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-view"
  "labels" (ternary (dict "rbac.authorization.k8s.io/aggregate-to-view" "true") (dict) $aggregate)) -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegations, delegationschedules, remoteagents]
  verbs: [get, list, watch]
{{- /* RemoteAgents are not here: who writes them decides where a namespace's Secrets go. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-edit"
  "labels" (ternary (dict "rbac.authorization.k8s.io/aggregate-to-edit" "true") (dict) $aggregate)) -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegations, delegationschedules]
  verbs: [create, update, patch, delete, deletecollection]
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-admin"
  "labels" (ternary (dict "rbac.authorization.k8s.io/aggregate-to-admin" "true") (dict) $aggregate)) -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [remoteagents]
  verbs: [create, update, patch, delete, deletecollection]
{{- /* For who answers what agents ask; it has an effect with approverPolicy. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-approver") -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegations]
  verbs: [get, list, watch, create, approve]
- apiGroups: [a2a.delegation.dev]
  resources: [remoteagents]
  verbs: [get, list, watch]
- apiGroups: [""]
  resources: [configmaps]
  verbs: [get]
{{- end }}
