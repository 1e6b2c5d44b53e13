{{- /* For the Secret with the key of the push tokens. RBAC can't limit the verb create to a resource name. */ -}}
{{- if .Values.push.enabled }}
{{- $name := include "delegation-operator.fullname" . }}
{{ include "delegation-operator.role" (dict "root" . "kind" "Role" "name" (printf "%s-push-key-role" $name) "namespace" .Release.Namespace) -}}
rules:
- apiGroups: [""]
  resources: [secrets]
  resourceNames: [delegation-operator-push-key]
  verbs: [get]
- apiGroups: [""]
  resources: [secrets]
  verbs: [create]
{{ include "delegation-operator.binding" (dict "root" . "kind" "RoleBinding" "name" (printf "%s-push-key-rolebinding" $name) "namespace" .Release.Namespace
  "roleKind" "Role" "role" (printf "%s-push-key-role" $name)) }}
{{- end }}
