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

{{/* The name of the manager's ServiceAccount. */}}
{{- define "delegation-operator.serviceAccountName" -}}
{{- .Values.serviceAccount.name | default (printf "%s-controller-manager" (include "delegation-operator.fullname" .)) -}}
{{- end -}}

{{/* The image of all containers. */}}
{{- define "delegation-operator.image" -}}
{{- if .Values.image.digest -}}
{{ .Values.image.repository }}@{{ .Values.image.digest }}
{{- else -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}
{{- end -}}

{{/* The labels of all objects. commonLabels can't override the chart's own, because selectors depend on them. */}}
{{- define "delegation-operator.labels" -}}
{{- $standard := include "delegation-operator.standardLabels" . | fromYaml -}}
{{- merge $standard (omit (.Values.commonLabels | default dict) "control-plane") | toYaml -}}
{{- end -}}

{{- define "delegation-operator.standardLabels" -}}
app.kubernetes.io/name: delegation-operator
app.kubernetes.io/instance: {{ .Release.Name | quote }}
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
  name: {{ include "delegation-operator.serviceAccountName" . | toYaml }}
  namespace: {{ .Release.Namespace }}
{{- end -}}

{{/* The CEL expression by which every admission policy recognizes a trusted user. It names no namespace, so no RoleBinding makes a user trusted. */}}
{{- define "delegation-operator.isTrusted" -}}
authorizer.group('a2a.delegation.dev').resource('delegations').check('trust').allowed()
{{- end -}}

{{/* Checks the values that depend on each other, which values.schema.json can't express. */}}
{{- define "delegation-operator.check" -}}
{{- if and .Values.push.enabled (not .Values.push.url) -}}
{{- fail "push.enabled requires push.url: set it to the URL at which agents reach the Service, such as https://push.example.com/a2a" -}}
{{- end -}}
{{- if and .Values.push.url (not .Values.push.enabled) -}}
{{- fail "push.url is set, but push.enabled is not: nothing would listen" -}}
{{- end -}}
{{- if and .Values.egress.proxy.credentialsSecret (not .Values.egress.proxy.url) -}}
{{- fail "egress.proxy.credentialsSecret is set, but egress.proxy.url is not: the manager would use no proxy" -}}
{{- end -}}
{{- if and (not .Values.bucket.name) (or .Values.bucket.endpoint .Values.bucket.region .Values.bucket.addressing .Values.bucket.credentialsSecret .Values.ui.bucketCredentialsSecret) -}}
{{- fail "a value for the bucket is set, but bucket.name is not: the manager would use no bucket" -}}
{{- end -}}
{{- if and .Values.serviceMonitor.enabled (not .Values.metrics.enabled) -}}
{{- fail "serviceMonitor.enabled needs metrics.enabled: there would be nothing to scrape" -}}
{{- end -}}
{{- if not (or .Values.crds.install .Values.crds.keep) -}}
{{- fail "crds.install and crds.keep are both false: helm would delete the CRDs of a release that installed them, and all Delegations with them; set crds.keep=true" -}}
{{- end -}}
{{- if not (or .Values.sharedRoles.create (contains "controller-manager" (include "delegation-operator.serviceAccountName" .))) -}}
{{- fail "serviceAccount.name must contain controller-manager if sharedRoles.create is false: otherwise the other release's admission policy doesn't restrict this manager's ConfigMaps" -}}
{{- end -}}
{{- if and (gt (int .Values.replicas) 1) (not .Values.leaderElection.enabled) -}}
{{- fail "replicas is more than one, but leaderElection.enabled is false: all would do the same work" -}}
{{- end -}}
{{- end -}}
