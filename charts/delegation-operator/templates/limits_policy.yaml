{{- /* files/limits_policy.yaml is a copy of config/limits-policy/policy.yaml. A cluster needs it once. */ -}}
{{- if .Values.sharedRoles.create }}
{{- range splitList "\n---\n" (.Files.Get "files/limits_policy.yaml") }}
{{- $object := fromYaml . }}
{{- $_ := set $object.metadata "name" "delegation-operator-limits" }}
{{- $_ = set $object.metadata "labels" (include "delegation-operator.labels" $ | fromYaml) }}
{{- if $object.spec.policyName }}
{{- $_ = set $object.spec "policyName" $object.metadata.name }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
