# Accepts as an author only the user who makes the request. The CRD keeps a Delegation's spec.author
# immutable, so that field needs no check in an update. One policy serves all managers of a cluster.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: author
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [delegations, delegationschedules]
      operations: [CREATE, UPDATE]
      scope: Namespaced
    # Defaults, written out: matchConstraints is atomic, so server-side apply would see them as a conflict.
    matchPolicy: Equivalent
    namespaceSelector: {}
    objectSelector: {}
  variables:
  - name: restoreGroup
    expression: >-
      "a2a.delegation.dev:restorers"
  - name: isRestore
    expression: variables.restoreGroup in request.userInfo.?groups.orValue([])
  - name: user
    expression: request.userInfo.username
  - name: spec # dyn, because the two kinds have different fields
    expression: dyn(object.spec)
  # A manager copies a template's author to the runs. Its full name depends on the release, so it is
  # recognized by a right that no role for people has. The name excludes cluster admins, such as GitOps tools.
  - name: isRun
    expression: >-
      !has(variables.spec.continues)
      && variables.user.matches('^system:serviceaccount:[^:]+:[^:]*controller-manager[^:]*$')
      && authorizer.group('a2a.delegation.dev').resource('delegationschedules').subresource('status')
      .namespace(request.namespace).check('update').allowed()
  validations:
  - expression: >-
      request.operation == 'UPDATE' || !has(variables.spec.author) || variables.spec.author == variables.user
      || variables.isRestore || variables.isRun
    reason: Forbidden
    messageExpression: >-
      'spec.author has to be the user who creates the Delegation: set it to "' + variables.user +
      '", or leave it out. To restore a backup, use an account in the group ' + variables.restoreGroup
  - expression: >-
      !has(variables.spec.retryRequest) || !has(variables.spec.retryRequest.author)
      || variables.spec.retryRequest.author == variables.user || variables.isRestore
      || (request.operation == 'UPDATE' && has(dyn(oldObject.spec).retryRequest)
      && variables.spec.retryRequest == dyn(oldObject.spec).retryRequest)
    reason: Forbidden
    messageExpression: >-
      'spec.retryRequest.author has to be the user who requests the retry: set it to "' + variables.user +
      '", or leave it out. To restore a backup, use an account in the group ' + variables.restoreGroup
  - expression: >-
      !has(variables.spec.template) || !has(variables.spec.template.spec.author)
      || variables.spec.template.spec.author == variables.user || variables.isRestore
      || (request.operation == 'UPDATE' && variables.spec.template == dyn(oldObject.spec).template)
    reason: Forbidden
    messageExpression: >-
      'spec.template.spec.author has to be the user who writes the template: set it to "' + variables.user +
      '", or leave it out. To restore a backup, use an account in the group ' + variables.restoreGroup
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: author
spec:
  policyName: author
  validationActions: [Deny]
