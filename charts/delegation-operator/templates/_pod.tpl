{{/* The manager's Secrets, by the name of their volume. */}}
{{- define "delegation-operator.secrets" -}}
{{- if and .Values.metrics.enabled .Values.metrics.certSecret }}
metrics-cert: {path: /certs/metrics, secret: {{ .Values.metrics.certSecret | quote }}}
{{- end }}
{{- if and .Values.push.enabled .Values.push.certSecret }}
push-cert: {path: /certs/push, secret: {{ .Values.push.certSecret | quote }}}
{{- end }}
{{- with .Values.egress.proxy.credentialsSecret }}
proxy-credentials: {path: /credentials/proxy, secret: {{ . | quote }}}
{{- end }}
{{- with .Values.bucket.credentialsSecret }}
bucket-credentials: {path: /credentials/bucket, secret: {{ . | quote }}}
{{- end }}
{{- end -}}

{{/* The flags of the manager and the web UI for the bucket, without its credentials. */}}
{{- define "delegation-operator.bucketFlags" -}}
{{- range $key, $value := pick .Values.bucket "name" "endpoint" "region" "addressing" }}
{{- if $value }}
        - --bucket-{{ $key }}={{ $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "delegation-operator.mounts" -}}
{{- $secrets := include "delegation-operator.secrets" . | fromYaml }}
{{- if or $secrets .Values.extraVolumeMounts }}
volumeMounts:
{{- range $name, $volume := $secrets }}
- name: {{ $name }}
  mountPath: {{ $volume.path }}
  readOnly: true
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "delegation-operator.volumes" -}}
{{- $secrets := include "delegation-operator.secrets" . | fromYaml }}
{{- if or $secrets .Values.extraVolumes }}
volumes:
{{- range $name, $volume := $secrets }}
- name: {{ $name }}
  secret:
    secretName: {{ $volume.secret | quote }}
{{- end }}
{{- with .Values.extraVolumes }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The metadata of each pod. It takes the root, and the labels and annotations that the pod needs. */}}
{{- define "delegation-operator.podMetadata" -}}
{{- with merge (dict) (.annotations | default dict) .root.Values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
labels:
  {{- merge (dict) .labels .root.Values.podLabels (.root.Values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- end -}}

{{/* The settings that the pods of the manager, the web UI and the notifier share. */}}
{{- define "delegation-operator.podSpec" -}}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key, $value := pick .Values "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" }}
{{- if $value }}
{{ dict $key $value | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The settings that their containers share. It takes the root, and the values of one program. */}}
{{- define "delegation-operator.container" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop:
    - ALL
resources:
  {{- toYaml .values.resources | nindent 2 }}
{{- with .root.Values.image.pullPolicy }}
imagePullPolicy: {{ . }}
{{- end }}
{{- with .values.env }}
env:
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* How the manager's replicas are spread. */}}
{{- define "delegation-operator.scheduling" -}}
{{- $selector := dict "matchLabels" (include "delegation-operator.selector" . | fromYaml) }}
{{- with .Values.topologySpreadConstraints }}
topologySpreadConstraints:
{{- range . }}
{{- list (merge (deepCopy .) (hasKey . "labelSelector" | ternary (dict) (dict "labelSelector" $selector))) | toYaml | nindent 0 }}
{{- end }}
{{- end }}
{{- with .Values.affinity }}
affinity:
{{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}
