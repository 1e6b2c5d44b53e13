{{- $name := include "delegation-operator.fullname" . }}
{{- /* RBAC can't limit the verb create to a resource name. */ -}}
{{- if .Values.leaderElection.enabled }}
{{ include "delegation-operator.role" (dict "root" . "kind" "Role" "name" (printf "%s-leader-election-role" $name) "namespace" .Release.Namespace) -}}
rules:
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  resourceNames: [delegation-operator.a2a.delegation.dev]
  verbs: [get, update]
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [create]
- apiGroups: ["", events.k8s.io]
  resources: [events]
  verbs: [create, patch]
{{ include "delegation-operator.binding" (dict "root" . "kind" "RoleBinding" "name" (printf "%s-leader-election-rolebinding" $name) "namespace" .Release.Namespace
  "roleKind" "Role" "role" (printf "%s-leader-election-role" $name)) }}
{{- end }}
