{{- /* Permissions for the value All of credentials.secrets. With Granted, a namespace's admin binds a role of shared_roles.yaml instead. */ -}}
{{- $name := include "delegation-operator.fullname" . }}
{{- $secrets := eq .Values.credentials.secrets "All" }}
{{- $watch := "- apiGroups: [\"\"]\n  resources: [secrets]\n  verbs: [get, list, watch]\n" }}
{{- range $namespace := .Values.namespaces }}
{{- if $secrets }}
{{ include "delegation-operator.role" (dict "root" $ "kind" "Role" "name" (printf "%s-secrets" $name) "namespace" $namespace) -}}
rules:
{{ $watch }}
{{ include "delegation-operator.binding" (dict "root" $ "kind" "RoleBinding" "name" (printf "%s-secrets" $name) "namespace" $namespace
  "roleKind" "Role" "role" (printf "%s-secrets" $name)) }}
{{- end }}
{{- end }}
{{- if and $secrets (not .Values.namespaces) }}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" (printf "%s-secret-watcher-role" $name)) -}}
rules:
{{ $watch }}
{{ include "delegation-operator.binding" (dict "root" . "kind" "ClusterRoleBinding" "name" (printf "%s-secret-watcher-rolebinding" $name)
  "roleKind" "ClusterRole" "role" (printf "%s-secret-watcher-role" $name)) }}
{{- end }}
