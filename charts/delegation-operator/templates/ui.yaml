{{- if .Values.ui.enabled }}
{{- $name := printf "%s-ui" (include "delegation-operator.fullname" .) }}
{{- $selector := dict "app.kubernetes.io/name" "delegation-ui" "app.kubernetes.io/instance" .Release.Name }}
{{- $bucketSecret := .Values.ui.bucketCredentialsSecret }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      {{- include "delegation-operator.podMetadata" (dict "root" . "labels" $selector) | trim | nindent 6 }}
    spec:
      # The web UI has no permissions of its own. Each request carries its user's token.
      automountServiceAccountToken: false
      {{- with .Values.ui.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      {{- include "delegation-operator.podSpec" . | nindent 6 }}
      containers:
      - name: ui
        image: {{ include "delegation-operator.image" . }}
        command: [/kubectl-delegation, ui]
        args:
        - --shared=:8080
        - --server=https://kubernetes.default.svc
        - --certificate-authority=/cluster/ca.crt
        {{- with .Values.ui.namespaces | default .Values.namespaces }}
        - --namespaces={{ join "," . }}
        {{- end }}
        {{- include "delegation-operator.bucketFlags" . }}
        {{- if $bucketSecret }}
        - --bucket-credentials-dir=/credentials/bucket
        {{- end }}
        ports:
        - name: http
          containerPort: 8080
        readinessProbe:
          tcpSocket:
            port: http
        {{- include "delegation-operator.container" (dict "root" . "values" .Values.ui) | nindent 8 }}
        volumeMounts:
        - name: cluster
          mountPath: /cluster
          readOnly: true
        {{- if $bucketSecret }}
        - name: bucket-credentials
          mountPath: /credentials/bucket
          readOnly: true
        {{- end }}
        {{- with .Values.ui.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      {{- with $bucketSecret }}
      - name: bucket-credentials
        secret:
          secretName: {{ . | quote }}
      {{- end }}
      - name: cluster
        configMap:
          name: kube-root-ca.crt
      {{- with .Values.ui.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  selector:
    {{- toYaml $selector | nindent 4 }}
  ports:
  - name: http
    port: 8080
    targetPort: http
{{- end }}
