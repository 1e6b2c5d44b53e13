{{- /* The manager's permissions, in all namespaces or in the selected ones. make manifests generates files/role.yaml
from the +kubebuilder:rbac markers. */ -}}
{{- $name := include "delegation-operator.fullname" . }}
{{- $rules := (.Files.Get "files/role.yaml" | fromYaml).rules }}
{{- if .Values.namespaces }}
{{- range $namespace := .Values.namespaces }}
{{ include "delegation-operator.role" (dict "root" $ "kind" "Role" "name" (printf "%s-manager" $name) "namespace" $namespace) -}}
rules:
{{ toYaml $rules }}
{{ include "delegation-operator.binding" (dict "root" $ "kind" "RoleBinding" "name" (printf "%s-manager" $name) "namespace" $namespace
  "roleKind" "Role" "role" (printf "%s-manager" $name)) }}
{{- end }}
{{- else }}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" (printf "%s-manager-role" $name)) -}}
rules:
{{ toYaml $rules }}
{{ include "delegation-operator.binding" (dict "root" . "kind" "ClusterRoleBinding" "name" (printf "%s-manager-rolebinding" $name)
  "roleKind" "ClusterRole" "role" (printf "%s-manager-role" $name)) }}
{{- end }}
{{- /* The name has the namespace, because releases in different namespaces may have the same name. */}}
{{ include "delegation-operator.binding" (dict "root" . "kind" "ClusterRoleBinding" "name" (printf "%s-trusted.%s" $name .Release.Namespace)
  "roleKind" "ClusterRole" "role" "delegation-operator-trusted") }}
