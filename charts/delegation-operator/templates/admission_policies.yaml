{{- /* files/admission is a copy of config/admission. One set of these policies serves all releases of a cluster. */ -}}
{{- if .Values.sharedRoles.create }}
{{- range $path, $_ := .Files.Glob "files/admission/*.yaml" }}
{{- range splitList "\n---\n" ($.Files.Get $path) }}
{{- $object := fromYaml . }}
{{- $_ := set $object.metadata "name" (print "delegation-operator-" $object.metadata.name) }}
{{- $_ = set $object.metadata "labels" (include "delegation-operator.labels" $ | fromYaml) }}
{{- if $object.spec.policyName }}
{{- $_ = set $object.spec "policyName" $object.metadata.name }}
{{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
{{- end }}
