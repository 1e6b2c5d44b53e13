{{- /* Reviews authenticate and authorize the clients of the metrics. A TokenReview also ensures that no agent receives
a token that the API server would accept. */ -}}
{{- $name := include "delegation-operator.fullname" . }}
{{- if or (not .Values.namespaces) .Values.metrics.enabled }}
{{ include "delegation-operator.role" (dict "root" . "kind" "ClusterRole" "name" (printf "%s-review-role" $name)) -}}
rules:
- apiGroups: [authentication.k8s.io]
  resources: [tokenreviews]
  verbs: [create]
- apiGroups: [authorization.k8s.io]
  resources: [subjectaccessreviews]
  verbs: [create]
{{ include "delegation-operator.binding" (dict "root" . "kind" "ClusterRoleBinding" "name" (printf "%s-review-rolebinding" $name)
  "roleKind" "ClusterRole" "role" (printf "%s-review-role" $name)) }}
{{- end }}
