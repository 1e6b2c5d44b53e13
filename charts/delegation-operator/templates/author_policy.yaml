{{- /* files/author_policy.yaml is a copy of config/author-policy/policy.yaml. A cluster needs it once. */ -}}
{{- if and .Values.authorPolicy.enabled .Values.sharedRoles.create }}
{{- range splitList "\n---\n" (.Files.Get "files/author_policy.yaml") }}
{{- $object := fromYaml . }}
{{- $_ := set $object.metadata "name" "delegation-operator-author" }}
{{- $_ = set $object.metadata "labels" (include "delegation-operator.labels" $ | fromYaml) }}
{{- if $object.spec.policyName }}
{{- $_ = set $object.spec "policyName" $object.metadata.name }}
{{- else }}
{{- $_ = set (first $object.spec.variables) "expression" (quote $.Values.authorPolicy.restoreGroup) }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
