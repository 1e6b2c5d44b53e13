{{- /* The templates of crd-ref-docs for docs/api-reference.md. It begins with "gvList". */ -}}

{{- define "gvList" -}}
{{- $group := index . 0 -}}
<!-- Don't edit this page: make docs-api writes it from the comments in api/v1alpha1. -->

# API reference

The API version is `{{ $group.GroupVersionString }}`. It has four kinds: [Delegation](#delegation), [RemoteAgent](#remoteagent),
[DelegationSchedule](#delegationschedule) and [DelegationReceipt](#delegationreceipt).
[Concepts](concepts.md) explains the terms, and `kubectl explain` shows the same descriptions.
A status field that is marked *Informational* isn't part of the [stable API](install.md#api-stability), and neither are its children:
a minor release may change or remove them. This page leaves out the operator's internal fields, which aren't stable either.

A field is optional unless it is marked as required. A *duration* is a string such as `90s` or `1h30m`, and a *time* is a string such as
`2027-01-01T00:00:00Z`. The API server also checks formats and combinations of fields, and its error says what to change.
{{ $seen := dict }}
{{- range list "Delegation" "RemoteAgent" "DelegationSchedule" "DelegationReceipt" }}
{{- template "object" dict "type" ($group.TypeForKind .) "seen" $seen "isStatus" false }}
{{- end }}
{{- end -}}

{{- /* "object" writes the table of a type, and then those of its fields' types that have no table yet. It skips internal fields. */ -}}
{{- define "object" -}}
{{- $type := .type }}{{ $seen := .seen }}{{ $isStatus := .isStatus }}
{{- if $type.UnderlyingType }}
{{- template "object" dict "type" $type.UnderlyingType "seen" $seen "isStatus" $isStatus }}
{{- else if and $type.Fields (hasSuffix "/api/v1alpha1" $type.Package) (not (hasKey $seen $type.Name)) }}
{{- $_ := set $seen $type.Name true }}
{{- $fields := list }}
{{- range $type.Fields }}
{{- if not (contains "may change in any release" .Doc) }}{{ $fields = append $fields . }}{{ end }}
{{- end }}
{{ if $type.GVK }}##{{ else }}###{{ end }} {{ $type.Name }}

{{ $type.Doc | trim }}

| field | type | description |
|---|---|---|
{{- range $fields }}
{{- if not (and $type.GVK (eq .Name "metadata")) }}
| `{{ .Name }}` | {{ template "typeName" .Type }} | {{ template "description" . }}{{ template "limits" dict "field" . "isStatus" $isStatus }} |
{{- end }}
{{- end }}
{{ range $fields }}
{{- template "object" dict "type" .Type "seen" $seen "isStatus" (or $isStatus (eq .Name "status")) }}
{{- end }}
{{- end }}
{{- end -}}

{{- /* "typeName" names a type as the author of a manifest sees it. */ -}}
{{- define "typeName" -}}
{{- $names := dict "Duration" "duration" "Time" "time" "MicroTime" "time" "JSON" "JSON object" "UID" "string"
  "int32" "integer" "int64" "integer" "bool" "boolean"
  "Condition" "condition"
  "LabelSelector" "[label selector](https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/#label-selectors)" }}
{{- $kind := toJson .Kind | trimAll "\"" }}
{{- if eq $kind "SLICE" }}
{{- if has .UnderlyingType.Name (list "byte" "uint8") }}base64 string{{ else }}list of {{ template "typeName" .UnderlyingType }}{{ end }}
{{- else if eq $kind "MAP" }}map of {{ template "typeName" .ValueType }}
{{- else if hasKey $names .Name }}{{ get $names .Name }}
{{- else if .UnderlyingType }}{{ template "typeName" .UnderlyingType }}
{{- else if .Fields }}[{{ .Name }}](#{{ lower .Name }})
{{- else }}{{ .Name }}
{{- end }}
{{- end -}}

{{- /* "description" is a field's comment on one line, with the field's name as code, and relative links to the docs. */ -}}
{{- define "description" -}}
{{- $text := .Doc | trim | replace "\n\n" "<br>" | replace "\n" " " | replace "|" "\\|" | replace " Informational." " *Informational.*" }}
{{- $text = regexReplaceAll `https://\S+/blob/main/docs/([\w/-]+\.md)(#[\w-]+)?` $text "[${1}](${1}${2})." }}
{{- if hasPrefix (print .Name " ") $text }}`{{ .Name }}`{{ trimPrefix .Name $text }}{{ else }}{{ $text }}{{ end }}
{{- end -}}

{{- /* "limits" says what a field accepts. Nobody but the operator writes a status, so its bounds are left out. */ -}}
{{- define "limits" -}}
{{- $rules := dict }}
{{- range .field.Validation }}{{ $rule := splitn ": " 2 . }}{{ $_ := set $rules $rule._0 $rule._1 }}{{ end }}
{{- $notes := list }}
{{- with $rules.Enum }}{{ $notes = append $notes (printf "One of `%s`." (trimAll "[]" . | replace " " "`, `")) }}{{ end }}
{{- if not .isStatus }}
{{- if $rules.Required }}{{ $notes = prepend $notes "**Required.**" }}{{ end }}
{{- with .field.Default }}{{ if not (hasPrefix "{" .) }}{{ $notes = append $notes (printf "Default: `%s`." .) }}{{ end }}{{ end }}
{{- if $rules.Maximum }}{{ $notes = append $notes (printf "From %d to %d." (float64 $rules.Minimum | int64) (float64 $rules.Maximum | int64)) }}{{ end }}
{{- if ne .field.Type.Name "Duration" }}{{ with $rules.MaxLength }}{{ $notes = append $notes (printf "At most %s characters." .) }}{{ end }}{{ end }}
{{- with or $rules.MaxItems $rules.MaxProperties }}{{ $notes = append $notes (printf "At most %s entries." .) }}{{ end }}
{{- end }}
{{- with $notes }}<br>{{ join " " . }}{{ end }}
{{- end -}}
