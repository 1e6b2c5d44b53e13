{{- /* These roles exist once per cluster. Their names are fixed, because conditions and error messages use them. */ -}}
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
{{- /* For managers and backup tools. The admission policies exempt a user who has it through a ClusterRoleBinding. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-trusted") -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegations]
  verbs: [trust]
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-view"
  "labels" (ternary (dict "rbac.authorization.k8s.io/aggregate-to-view" "true") (dict) $aggregate)) -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegationreceipts, delegations, delegationschedules, remoteagents]
  verbs: [get, list, watch]
{{- /* The owner of a shared agent binds it for the teams that use the agent. It shows none of the owner's jobs. */}}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" "delegation-operator-agent-viewer") -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [remoteagents]
  verbs: [get, list, watch]
{{- /* Editors can't write RemoteAgents, which decide where a namespace's Secrets are sent. */}}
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
- apiGroups: [a2a.delegation.dev]
  resources: [delegationreceipts]
  verbs: [delete, deletecollection]
{{- /* For users who reply to questions. With approverPolicy, a reply requires the verb approve. Large questions are in ConfigMaps. */}}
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
