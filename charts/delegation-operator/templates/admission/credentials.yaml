{{- if .Values.sharedRoles.create }}
# The manager reads a RemoteAgent's credentials with its own permissions, and sends them to an address that the writer of the
# RemoteAgent chooses. So the writer must be allowed to get these credentials too.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: delegation-operator-credentials
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [remoteagents]
      operations: [CREATE, UPDATE]
      scope: Namespaced
    # Defaults, written out: matchConstraints is atomic, so server-side apply would see them as a conflict.
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
  matchConditions:
  - name: changes-more-than-suspend
    expression: >-
      oldObject == null || [dyn(object.spec), dyn(oldObject.spec)].exists(spec,
      spec.exists(k, k != 'suspend' && dyn(object.spec)[?k] != dyn(oldObject.spec)[?k]))
  - name: is-not-trusted
    expression: >-
      !{{ include "delegation-operator.isTrusted" . }}
  variables:
  - name: spec
    expression: dyn(object.spec)
  - name: authentication
    expression: variables.spec.?authentication.orValue({})
  - name: namesSecret
    expression: >-
      [variables.authentication.?bearer, variables.authentication.?basic, variables.authentication.?apiKey,
      variables.authentication.?oauth2.?clientSecretRef, variables.spec.?tls.?caSecretRef,
      variables.spec.?tls.?clientCertSecretRef, variables.spec.?verification.?secretRef].exists(ref, ref.hasValue())
      || variables.spec.?headers.orValue([]).exists(h, has(h.secretRef))
  - name: accounts
    expression: >-
      [variables.authentication.?serviceAccountToken, variables.authentication.?oauth2.?clientAssertion,
      variables.authentication.?oauth2.?tokenExchange].map(t, t.hasValue(), string(t.value().serviceAccountName))
  validations:
  # Kubernetes' cost limits don't allow a check for each of the up to 20 Secrets.
  - expression: >-
      !variables.namesSecret
      || authorizer.group('').resource('secrets').namespace(request.namespace).check('get').allowed()
    reason: Forbidden
    messageExpression: >-
      'the RemoteAgent names a Secret, and ' + request.userInfo.username + ' may not get the Secrets of the namespace '
      + request.namespace + ': ask an administrator of the namespace for the get verb on secrets'
  - expression: >-
      variables.accounts.all(name, authorizer.group('').resource('serviceaccounts').subresource('token')
      .namespace(request.namespace).name(name).check('create').allowed())
    reason: Forbidden
    messageExpression: >-
      'the RemoteAgent names a ServiceAccount whose token ' + request.userInfo.username + ' may not request: ask an '
      + 'administrator of the namespace ' + request.namespace + ' for the create verb on serviceaccounts/token'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: delegation-operator-credentials
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  policyName: delegation-operator-credentials
  validationActions: [Deny]
{{- end }}
