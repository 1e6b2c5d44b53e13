{{/* The name of what belongs to one release. It avoids .Chart.Name: in a dependency that is the alias, which may have capitals. */}}
{{- define "delegation-operator.fullname" -}}
{{- if .Values.fullnameOverride -}}
{{- .Values.fullnameOverride | trunc 40 | trimSuffix "-" -}}
{{- else if contains "delegation-operator" .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-delegation-operator" .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* The labels of all objects. */}}
{{- define "delegation-operator.labels" -}}
app.kubernetes.io/name: delegation-operator
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "delegation-operator-%s" .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* The selector of the manager's pods. A Deployment's selector is immutable, so a change would break upgrades. */}}
{{- define "delegation-operator.selector" -}}
control-plane: controller-manager
app.kubernetes.io/name: delegation-operator
{{- end -}}

{{/* The manager's ServiceAccount, as the subject of a binding. */}}
{{- define "delegation-operator.subjects" -}}
- kind: ServiceAccount
  name: {{ include "delegation-operator.fullname" . }}-controller-manager
  namespace: {{ .Release.Namespace }}
{{- end -}}

{{/* The CEL expression by which every admission policy recognizes a trusted user. It names no namespace, so no RoleBinding makes a user trusted. */}}
{{- define "delegation-operator.isTrusted" -}}
authorizer.group('a2a.delegation.dev').resource('delegations').check('trust').allowed()
{{- end -}}

{{/* Checks the values that depend on each other, which values.schema.json can't express. */}}
{{- define "delegation-operator.check" -}}
{{- if and .Values.push.enabled (not .Values.push.url) -}}
{{- fail "push.url is needed where push.enabled is true: the URL by which agents reach the Service, such as https://push.example.com/a2a" -}}
{{- end -}}
{{- if and .Values.push.url (not .Values.push.enabled) -}}
{{- fail "push.url is set, and push.enabled is not: nothing would listen" -}}
{{- end -}}
{{- if and .Values.egress.proxy.credentialsSecret (not .Values.egress.proxy.url) -}}
{{- fail "egress.proxy.credentialsSecret is set, and egress.proxy.url is not: the manager would use no proxy" -}}
{{- end -}}
{{- if and (not .Values.bucket.name) (or .Values.bucket.endpoint .Values.bucket.region .Values.bucket.addressing .Values.bucket.credentialsSecret .Values.ui.bucketCredentialsSecret) -}}
{{- fail "a value for the bucket is set, and bucket.name is not: the manager would use no bucket" -}}
{{- end -}}
{{- if and .Values.serviceMonitor.enabled (not .Values.metrics.enabled) -}}
{{- fail "serviceMonitor.enabled needs metrics.enabled: there would be nothing to scrape" -}}
{{- end -}}
{{- if not (or .Values.crds.install .Values.crds.keep) -}}
{{- fail "crds.install and crds.keep are both false: helm would delete the CRDs of a release that installed them, and all Delegations with them; set crds.keep=true" -}}
{{- end -}}
{{- if and (gt (int .Values.replicas) 1) (not .Values.leaderElection.enabled) -}}
{{- fail "replicas is more than one, and leaderElection.enabled is false: all would do the same work" -}}
{{- end -}}
{{- end -}}
