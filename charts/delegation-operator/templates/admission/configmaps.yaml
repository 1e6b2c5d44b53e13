{{- if .Values.sharedRoles.create }}
# RBAC lets a manager write every ConfigMap, including those that configure the cluster. This policy limits it to the
# ConfigMaps in which it stores results. A policy can't check that an owner exists, so it also limits the names.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: delegation-operator-configmaps
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [""]
      apiVersions: [v1]
      resources: [configmaps]
      operations: [CREATE, UPDATE, DELETE]
      scope: Namespaced
    # Defaults, written out: matchConstraints is atomic, so server-side apply would see them as a conflict.
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
  matchConditions:
  # A manager's namespace and full name depend on the installation. It is trusted by a rule for delegations, whereas
  # other controllers with such a name are trusted through a wildcard, if at all.
  - name: is-a-manager
    expression: >-
      (request.userInfo.username.matches('^system:serviceaccount:[^:]+:[^:]*controller-manager[^:]*$')
      {{- with .Values.serviceAccount.name }}
      || request.userInfo.username == 'system:serviceaccount:{{ $.Release.Namespace }}:{{ . }}'
      {{- end }})
      && {{ include "delegation-operator.isTrusted" . }}
      && !authorizer.group('a2a.delegation.dev').resource('*').check('trust').allowed()
  validations:
  # A restore drops the owner. The manager may then set the owner again, or delete the ConfigMap.
  - expression: >-
      [object, oldObject].all(o, o == null
      || o.metadata.name.matches('-(artifacts|question-[0-9]+)(-[0-9]+)?$')
      && (o.metadata.?ownerReferences.orValue([]).exists(r,
      r.kind == 'Delegation' && r.apiVersion.startsWith('a2a.delegation.dev/'))
      || o != object && !has(o.metadata.ownerReferences)
      && 'a2a.delegation.dev/stored-for-version' in o.metadata.?annotations.orValue({})))
    reason: Forbidden
    message: >-
      the delegation operator may write only ConfigMaps that a Delegation owns and that are named like its results,
      such as NAME-artifacts or NAME-question-1
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: delegation-operator-configmaps
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  policyName: delegation-operator-configmaps
  validationActions: [Deny]
{{- end }}
