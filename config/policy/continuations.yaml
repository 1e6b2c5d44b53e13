# A reply may release money, so this policy requires the verb approve on delegations for it. The ClusterRole
# delegation-operator-approver has that verb; edit doesn't.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: approvers.delegations.a2a.delegation.dev
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [delegations]
      operations: [CREATE, UPDATE]
  matchConditions:
  - name: answers-a-question # spec.continues never changes
    expression: has(object.spec.continues)
  # These changes could send a reply, or send it again to a later question. Only the operator may change the
  # journal. It is recognized by its right to write the status.
  - name: sends-it
    expression: >-
      request.operation == 'CREATE'
      || object.spec.?resolution != oldObject.spec.?resolution
      || object.spec.?onUnknown != oldObject.spec.?onUnknown
      || (oldObject.spec.?suspend.orValue(false) && !object.spec.?suspend.orValue(false))
      || ((object.metadata.?annotations[?'a2a.delegation.dev/attempt'] != oldObject.metadata.?annotations[?'a2a.delegation.dev/attempt']
      || object.metadata.?finalizers.orValue([]).exists(f, f == 'a2a.delegation.dev/delivery' && !(f in oldObject.metadata.?finalizers.orValue([]))))
      && !authorizer.group('a2a.delegation.dev').resource('delegations').subresource('status')
      .namespace(request.namespace).check('update').allowed())
  validations:
  - expression: >-
      authorizer.group('a2a.delegation.dev').resource('delegations')
      .namespace(namespaceObject.metadata.name).check('approve').allowed()
    reason: Forbidden
    messageExpression: >-
      request.userInfo.username + ' may not answer for ' + object.spec.continues.name +
      ': it takes the verb approve on delegations; ask who may, or have somebody run: ' +
      'kubectl create rolebinding approvers -n ' + namespaceObject.metadata.name +
      ' --clusterrole=delegation-operator-approver --user=' + request.userInfo.username
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: approvers.delegations.a2a.delegation.dev
spec:
  policyName: approvers.delegations.a2a.delegation.dev
  validationActions: [Deny]
