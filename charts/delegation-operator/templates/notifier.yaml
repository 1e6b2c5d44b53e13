{{- if (.Values.notifier).enabled }}
{{- if not .Values.notifier.subscriptions }}
{{- fail "notifier.subscriptions is empty: add an entry with recipients" }}
{{- end }}
{{- $name := printf "%s-notifier" (include "delegation-operator.fullname" .) }}
{{- $state := printf "%s-state" $name }}
{{- $config := pick .Values.notifier "services" "templates" "subscriptions" | merge (dict "namespaces" .Values.namespaces
  "uiURL" (.Values.ui).url "state" (dict "namespace" .Release.Namespace "name" $state)) | toYaml }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
{{- $kind := empty .Values.namespaces | ternary "ClusterRole" "Role" }}
{{- range $namespace := .Values.namespaces | default (list "") }}
{{ include "delegation-operator.role" (dict "root" $ "kind" $kind "name" $name "namespace" $namespace) -}}
rules:
- apiGroups: [a2a.delegation.dev]
  resources: [delegations]
  verbs: [get, list, watch, patch]
{{ include "delegation-operator.binding" (dict "root" $ "kind" (printf "%sBinding" $kind) "name" $name "namespace" $namespace
  "roleKind" $kind "role" $name "account" $name) }}
{{- end }}
{{ include "delegation-operator.role" (dict "root" . "kind" "Role" "name" $state "namespace" .Release.Namespace) -}}
rules:
- apiGroups: [""]
  resources: [configmaps]
  resourceNames: [{{ $state }}]
  verbs: [get, update]
{{ include "delegation-operator.binding" (dict "root" . "kind" "RoleBinding" "name" $state "namespace" .Release.Namespace
  "roleKind" "Role" "role" $state "account" $name) }}
{{- $policy := printf "%s.%s" $name .Release.Namespace }}
---
# RBAC can't limit the verb patch to one annotation.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [delegations]
      operations: [UPDATE]
      scope: Namespaced
    # Defaults, written out: matchConstraints is atomic, so server-side apply would see them as a conflict.
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
  matchConditions:
  - name: is-the-notifier
    expression: request.userInfo.username == 'system:serviceaccount:{{ .Release.Namespace }}:{{ $name }}'
  variables:
  - name: metadata
    expression: dyn(object.metadata)
  - name: oldMetadata
    expression: dyn(oldObject.metadata)
  validations:
  # The API server updates managedFields with each write.
  - expression: >-
      object.spec == oldObject.spec && [variables.metadata, variables.oldMetadata].all(m,
      m.all(k, k in ['annotations', 'managedFields'] || variables.metadata[?k] == variables.oldMetadata[?k])
      && m.?annotations.orValue({}).all(k, k == 'a2a.delegation.dev/notified'
      || variables.metadata.?annotations[?k] == variables.oldMetadata.?annotations[?k]))
    reason: Forbidden
    message: the notifier may change only the annotation a2a.delegation.dev/notified
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
---
# The notifier writes the data: since when each subscription exists.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $state }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
data:
  config.yaml: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  # Two pods would both send each notification.
  replicas: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: notifier
  template:
    metadata:
      {{- $labels := set (include "delegation-operator.standardLabels" . | fromYaml) "app.kubernetes.io/component" "notifier" }}
      {{- include "delegation-operator.podMetadata" (dict "root" . "labels" $labels "annotations" (dict "checksum/config" (sha256sum $config))) | trim | nindent 6 }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "delegation-operator.podSpec" . | nindent 6 }}
      containers:
      - name: notifier
        image: {{ include "delegation-operator.image" . }}
        command: [/notifier]
        args: [--config=/config/config.yaml, --secret-dir=/secret, "--health-probe-bind-address=:8081"]
        ports:
        - {name: health, containerPort: 8081}
        readinessProbe:
          httpGet: {path: /readyz, port: health}
        {{- include "delegation-operator.container" (dict "root" . "values" .Values.notifier) | nindent 8 }}
        volumeMounts:
        - {name: config, mountPath: /config, readOnly: true}
        {{- if .Values.notifier.secret }}
        - {name: secret, mountPath: /secret, readOnly: true}
        {{- end }}
        {{- with .Values.notifier.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
      - name: config
        configMap:
          name: {{ $name }}
      {{- with .Values.notifier.secret }}
      - name: secret
        secret:
          secretName: {{ . | quote }}
      {{- end }}
      {{- with .Values.notifier.extraVolumes }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
{{- end }}
