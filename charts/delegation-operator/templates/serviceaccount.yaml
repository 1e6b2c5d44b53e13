apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "delegation-operator.serviceAccountName" . | toYaml }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
