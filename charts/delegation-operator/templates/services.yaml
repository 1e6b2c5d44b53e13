{{- range $name, $port := dict "metrics" 8443 "push" 8444 }}
{{- with get $.Values $name }}
{{- if .enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "delegation-operator.fullname" $ }}-{{ $name }}
  namespace: {{ $.Release.Namespace }}
  labels:
    control-plane: controller-manager
    {{- include "delegation-operator.labels" $ | nindent 4 }}
  {{- with .serviceAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  # Every replica serves these ports, not only the leader.
  selector:
    {{- include "delegation-operator.selector" $ | nindent 4 }}
  ports:
  - name: {{ $name }}
    port: {{ $port }}
    targetPort: {{ $name }}
    protocol: TCP
{{- end }}
{{- end }}
{{- end }}
