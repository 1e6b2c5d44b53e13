{{- if .Values.approverPolicy.enabled }}
# A reply may release money, so this policy requires the verb approve on delegations for it. The ClusterRole
# delegation-operator-approver has that verb; edit doesn't. The author policy protects a reply's metadata.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: approvers.delegations.a2a.delegation.dev
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [delegations]
      operations: [CREATE, UPDATE]
      scope: Namespaced
    # Defaults, written out: matchConstraints is atomic, so server-side apply would see them as a conflict.
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
  matchConditions:
  - name: is-a-reply # spec.continues never changes
    expression: has(object.spec.continues)
  variables:
  - name: spec
    expression: dyn(object.spec)
  - name: oldSpec
    expression: "oldObject == null ? dyn({}) : dyn(oldObject.spec)"
  # The fields of the spec that the request sets, changes or removes. Clients differ in how they write false and 72h.
  - name: changed
    expression: >-
      (variables.spec.map(k, k) + variables.oldSpec.filter(k, !(k in variables.spec))).filter(k,
      k == 'deliveryDeadline' && k in variables.spec && k in variables.oldSpec
      ? duration(variables.spec[k]) != duration(variables.oldSpec[k])
      : variables.spec[?k].orValue(false) != variables.oldSpec[?k].orValue(false))
  validations:
  # Every editor may stop a reply. Managers and backup tools are recognized by their right to write the status.
  - expression: >-
      variables.changed.all(k, k in ['cancel', 'suspend'] && variables.spec[?k].orValue(false) == true)
      || authorizer.group('a2a.delegation.dev').resource('delegations').subresource('status')
      .namespace(request.namespace).check('update').allowed()
      || authorizer.group('a2a.delegation.dev').resource('delegations')
      .namespace(request.namespace).check('approve').allowed()
    reason: Forbidden
    messageExpression: >-
      request.userInfo.username + ' may not answer for ' + object.spec.continues.name +
      ': it takes the verb approve on delegations; ask who may, or have somebody run: ' +
      'kubectl create rolebinding approvers -n ' + request.namespace +
      ' --clusterrole=delegation-operator-approver --user=' + request.userInfo.username
  # Without a digest, a reply would approve whatever is asked under that name. A reply with a journal is restored.
  - expression: >-
      oldObject != null || has(object.spec.continues.digest)
      || object.metadata.?annotations[?'a2a.delegation.dev/attempt'].hasValue()
    reason: Forbidden
    messageExpression: >-
      'a reply needs spec.continues.digest, so that it applies only to the question that you have read: ' +
      'copy the digest from status.questions of ' + object.spec.continues.name + ', or use kubectl delegation reply'
  # Otherwise the record of an approval would name no user.
  - expression: >-
      oldObject != null || has(object.spec.author)
      || authorizer.group('a2a.delegation.dev').resource('delegations').subresource('status')
      .namespace(request.namespace).check('update').allowed()
    reason: Forbidden
    messageExpression: >-
      'a reply needs spec.author, so that the record says who approved: set it to "' + request.userInfo.username + '"'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: approvers.delegations.a2a.delegation.dev
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  policyName: approvers.delegations.a2a.delegation.dev
  validationActions: [Deny]
{{- end }}
