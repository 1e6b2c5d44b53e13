{{- if .Values.approverPolicy.enabled }}
# A reply may release money, so this policy requires the verb approve on delegations for it. The ClusterRole
# delegation-operator-approver has that verb; edit doesn't. The author policy protects a reply's metadata.
# RBAC can't tell a reply from a job, so this policy also keeps an approver who isn't an editor from creating jobs.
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
  - name: is-not-trusted
    expression: >-
      !{{ include "delegation-operator.isTrusted" . }}
  variables:
  - name: isReply # spec.continues never changes
    expression: has(object.spec.continues)
  - name: canApprove
    expression: >-
      authorizer.group('a2a.delegation.dev').resource('delegations')
      .namespace(request.namespace).check('approve').allowed()
  - name: spec
    expression: dyn(object.spec)
  - name: oldSpec
    expression: "oldObject == null ? dyn({}) : dyn(oldObject.spec)"
  # The fields of the spec that the request sets, changes or removes. Clients differ in how they write false and 72h.
  - name: changed
    expression: >-
      (variables.spec.map(k, k) + variables.oldSpec.filter(k, !(k in variables.spec))).filter(k,
      k in ['deliveryDeadline', 'inputTimeout'] && k in variables.spec && k in variables.oldSpec
      ? duration(variables.spec[k]) != duration(variables.oldSpec[k])
      : variables.spec[?k].orValue(false) != variables.oldSpec[?k].orValue(false))
  - name: oldStatus # only the operator writes it
    expression: "oldObject == null ? dyn({}) : dyn(oldObject).?status.orValue({})"
  # A decision about a later attempt would wait in the spec, and could overrule a rejection after a retry.
  # A status with neither retryNeedsForce nor noWork has yet to be migrated, and doesn't show a rejection.
  - name: overrulesExpectation
    expression: >-
      variables.oldStatus.?conditions.orValue([]).exists(c, c.type == 'Ready' && (c.reason == 'ResultMissing'
      || c.reason == 'ExpectationNotMet' && (variables.oldStatus.?retryNeedsForce.orValue(false)
      || variables.oldStatus.?verdict.?noWork.orValue(false))))
      && !variables.oldStatus.?verdict.?afterRejection.orValue(false)
      && variables.spec.?resolution.?attempt.orValue(0) <= variables.oldStatus.?attempts.orValue(0)
  validations:
  # Every editor may stop a reply.
  - expression: >-
      !variables.isReply || variables.canApprove
      || variables.changed.all(k, k == 'canceledBy'
      || k in ['cancel', 'suspend'] && variables.spec[?k].orValue(false) == true)
    reason: Forbidden
    messageExpression: >-
      request.userInfo.username + ' may not answer for ' + object.spec.continues.name +
      ': that requires the approve verb on delegations; ask an approver, or have an administrator run: ' +
      'kubectl create rolebinding approvers -n ' + request.namespace +
      ' --clusterrole=delegation-operator-approver --user=' + request.userInfo.username
  # Done would let a job succeed without the approval that it awaits, or is about to ask for.
  # An editor may overrule an unmet expectation or a missing result, since editors choose what a job expects and stores,
  # but never an approver's rejection.
  - expression: >-
      !('resolution' in variables.changed) || variables.spec.?resolution.?action.orValue('') != 'Done'
      || variables.oldStatus.?phase.orValue('') == 'Unknown' || variables.overrulesExpectation || variables.canApprove
    reason: Forbidden
    messageExpression: >-
      request.userInfo.username + ' may not mark ' + object.metadata.name + ' as done: ' +
      'unless a job is Unknown, or is ExpectationNotMet or ResultMissing without a rejected question, ' +
      'that requires the approve verb on delegations; ask a user who is both an editor and an approver'
  - expression: >-
      variables.isReply || oldObject != null || !variables.canApprove
      || authorizer.group('a2a.delegation.dev').resource('delegations')
      .namespace(request.namespace).check('update').allowed()
    reason: Forbidden
    messageExpression: >-
      request.userInfo.username + ' is an approver, and may create only replies: ' +
      'ask a user with the edit role to create the job'
  # Otherwise the record of an approval would name no user.
  - expression: "!variables.isReply || oldObject != null || has(object.spec.author)"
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
