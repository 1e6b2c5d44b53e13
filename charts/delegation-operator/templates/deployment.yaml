{{- include "delegation-operator.check" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "delegation-operator.fullname" . }}-controller-manager
  namespace: {{ .Release.Namespace }}
  labels:
    control-plane: controller-manager
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  # The new pod has to take over while the old one drains. Recreate would pause all work until then.
  strategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "delegation-operator.selector" . | nindent 6 }}
  template:
    metadata:
      {{- $labels := include "delegation-operator.selector" . | fromYaml }}
      {{- $labels = merge $labels (dict "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/managed-by" .Release.Service) }}
      {{- include "delegation-operator.podMetadata" (dict "root" . "labels" $labels "annotations" (dict "kubectl.kubernetes.io/default-container" "manager")) | trim | nindent 6 }}
    spec:
      serviceAccountName: {{ include "delegation-operator.serviceAccountName" . | toYaml }}
      # A stopping manager waits for the responses to its open sends. Allow the longest attemptTimeout plus 30s.
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- include "delegation-operator.podSpec" . | nindent 6 }}
      containers:
      - name: manager
        image: {{ include "delegation-operator.image" . }}
        command:
        - /manager
        args:
        {{- if .Values.leaderElection.enabled }}
        - --leader-elect
        {{- end }}
        - --health-probe-bind-address=:8081
        {{- if .Values.metrics.enabled }}
        - --metrics-bind-address=:8443
        {{- if .Values.metrics.certSecret }}
        - --metrics-cert-dir=/certs/metrics
        {{- end }}
        {{- end }}
        {{- if .Values.push.enabled }}
        - --push-bind-address=:8444
        - {{ printf "--push-url=%s" .Values.push.url | quote }}
        {{- if .Values.push.certSecret }}
        - --push-cert-dir=/certs/push
        {{- end }}
        {{- end }}
        {{- with .Values.namespaces }}
        - --namespaces={{ join "," . }}
        {{- end }}
        {{- with .Values.egress.allow }}
        - {{ printf "--egress-allow=%s" (join "," .) | quote }}
        {{- end }}
        {{- with .Values.egress.deny }}
        - {{ printf "--egress-deny=%s" (join "," .) | quote }}
        {{- end }}
        {{- if .Values.egress.proxy.url }}
        - {{ printf "--egress-proxy=%s" .Values.egress.proxy.url | quote }}
        {{- with .Values.egress.proxy.exceptions }}
        - {{ printf "--egress-proxy-exceptions=%s" (join "," .) | quote }}
        {{- end }}
        {{- if .Values.egress.proxy.credentialsSecret }}
        - --egress-proxy-credentials-dir=/credentials/proxy
        {{- end }}
        {{- end }}
        {{- include "delegation-operator.bucketFlags" . }}
        {{- range $name, $value := .Values.bucket.uploadHeaders }}
        - {{ printf "--bucket-upload-header=%s=%s" $name $value | quote }}
        {{- end }}
        {{- if .Values.bucket.credentialsSecret }}
        - --bucket-credentials-dir=/credentials/bucket
        {{- end }}
        {{- range .Values.extraArgs }}
        - {{ . | quote }}
        {{- end }}
        ports:
        - name: health
          containerPort: 8081
          protocol: TCP
        {{- if .Values.metrics.enabled }}
        - name: metrics
          containerPort: 8443
          protocol: TCP
        {{- end }}
        {{- if .Values.push.enabled }}
        - name: push
          containerPort: 8444
          protocol: TCP
        {{- end }}
        livenessProbe:
          httpGet:
            path: /healthz
            port: health
          initialDelaySeconds: 15
          periodSeconds: 20
        readinessProbe:
          httpGet:
            path: /readyz
            port: health
          initialDelaySeconds: 5
          periodSeconds: 10
        {{- include "delegation-operator.container" (dict "root" . "values" .Values) | nindent 8 }}
        {{- include "delegation-operator.mounts" . | nindent 8 }}
      {{- include "delegation-operator.volumes" . | nindent 6 }}
      {{- include "delegation-operator.scheduling" . | nindent 6 }}
