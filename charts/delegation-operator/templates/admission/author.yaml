{{- if .Values.sharedRoles.create }}
# Keeps the record true: who asked for what, and what the operator has done. Users write only their own name as an
# author, and nothing that belongs to the operator. Trusted users are exempt. They have the verb trust on
# delegations in the whole cluster: managers, backup tools and cluster administrators.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: delegation-operator-author
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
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
  matchConditions:
  # Only the two rules on immutability apply to a trusted user. The API server evaluates every messageExpression, even
  # for a request that passes, so this saves most of the policy's work on the manager's own writes.
  - name: is-not-trusted-or-changes-the-message
    expression: >-
      !{{ include "delegation-operator.isTrusted" . }}
      || oldObject != null && ['message', 'requestMetadata'].exists(k, dyn(object.spec)[?k] != dyn(oldObject.spec)[?k])
  variables:
  - name: isTrusted
    expression: >-
      {{ include "delegation-operator.isTrusted" . }}
  - name: isDelegation
    expression: request.resource.resource == 'delegations'
  - name: user
    expression: request.userInfo.username
  - name: metadata
    expression: dyn(object.metadata)
  - name: oldMetadata
    expression: "oldObject == null ? dyn({}) : dyn(oldObject.metadata)"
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
  # The schedule for which the request creates an extra run, as kubectl delegation create --from-schedule does; empty if
  # there is none. The name of a scheduled run ends in its time, so an extra run can't stand in for it.
  - name: extraRunOf
    expression: >-
      oldObject != null || variables.metadata.name.matches('-[0-9]{8}-[0-9]+z$') ? ''
      : string(variables.metadata.?labels[?'a2a.delegation.dev/schedule'].orValue(''))
  # What the request writes although it belongs to the operator. A user may remove all of it except the journal, so
  # that a run can be orphaned and a Delegation can be deleted without a manager.
  - name: operatorFields
    expression: >-
      !variables.isDelegation ? [] :
      variables.metadata.?annotations.orValue({}).filter(k, k.startsWith('a2a.delegation.dev/')
      && !(k in ['a2a.delegation.dev/hint', 'a2a.delegation.dev/notified', 'a2a.delegation.dev/traceparent'])
      && !(k == 'a2a.delegation.dev/scheduled-time' && variables.extraRunOf != '')
      && variables.metadata.annotations[?k] != variables.oldMetadata.?annotations[?k]).map(k, 'the annotation ' + k)
      + ['a2a.delegation.dev/journal'].filter(k, variables.oldMetadata.?annotations[?k].hasValue()
      && !variables.metadata.?annotations[?k].hasValue()).map(k, 'the annotation ' + k)
      + variables.metadata.?labels.orValue({}).filter(k, k.startsWith('a2a.delegation.dev/')
      && !(k == 'a2a.delegation.dev/schedule' && variables.extraRunOf != '')
      && variables.metadata.labels[?k] != variables.oldMetadata.?labels[?k]).map(k, 'the label ' + k)
      + variables.metadata.?finalizers.orValue([]).filter(f, f.startsWith('a2a.delegation.dev/')
      && !(f in variables.oldMetadata.?finalizers.orValue([]))).map(f, 'the finalizer ' + f)
      + variables.metadata.?ownerReferences.orValue([]).filter(o, o.kind == 'DelegationSchedule'
      && o.name != variables.extraRunOf
      && !(o in variables.oldMetadata.?ownerReferences.orValue([]))).map(o, 'the ownerReference to ' + o.name)
      + variables.changed.filter(k, k == 'attempted').map(k, 'spec.' + k)
  # The fields in which the request writes another user's name. A schedule's author answers for all of its spec.
  - name: foreignAuthors
    expression: >-
      (oldObject == null && variables.spec.?author.orValue(variables.user) != variables.user ? ['spec.author'] : [])
      + ['retryRequest', 'resolution'].filter(k, k in variables.changed
      && variables.spec[?k].?author.orValue(variables.user) != variables.user).map(k, 'spec.' + k + '.author')
      + ['canceledBy'].filter(k, k in variables.changed
      && variables.spec[?k].orValue(variables.user) != variables.user).map(k, 'spec.' + k)
      + (variables.spec.?template.?spec.?author.orValue(variables.user) != variables.user
      && variables.changed.exists(k, k != 'suspend') ? ['spec.template.spec.author'] : [])
  # The decisions that the request makes or changes without naming an author.
  - name: anonymousDecisions
    expression: >-
      ['retryRequest', 'resolution'].filter(k, k in variables.changed && k in variables.spec
      && !has(variables.spec[k].author))
  # The changes that only a Delegation's author may make. Other users may stop a reply or resolve it in their own name.
  # They may manage a job, but not decide which message or conversation it is.
  - name: authorFields
    expression: >-
      oldObject == null || variables.spec.?author.orValue(variables.user) == variables.user ? [] :
      variables.changed.filter(k, has(variables.spec.continues)
      ? !(k in ['resolution', 'canceledBy'] || k in ['cancel', 'suspend'] && variables.spec[?k].orValue(false) == true)
      : k in ['messageId', 'contextId']).map(k, 'spec.' + k)
  validations:
  # The CRD has these two rules too. But in free-form objects its comparison misses a key that replaces another.
  - expression: "!variables.isDelegation || oldObject == null || !('message' in variables.changed)"
    reason: Forbidden
    messageExpression: >-
      'spec.message is immutable: ' + (variables.oldSpec.?attempted.orValue(false) == true
      || oldObject != null && dyn(oldObject).?status.?taskId.hasValue()
      ? 'it may have been sent, so a new Delegation may repeat the work'
      : 'nothing was sent yet, so delete this Delegation and apply it again')
  - expression: "!variables.isDelegation || oldObject == null || !('requestMetadata' in variables.changed)"
    reason: Forbidden
    message: "spec.requestMetadata is immutable: it is part of the request that may have been sent; create a new Delegation"
  # The API server reports only the first failed validation, so this one lists all that a copied manifest has to lose.
  - expression: variables.isTrusted || size(variables.operatorFields) + size(variables.foreignAuthors) == 0
    reason: Forbidden
    message: only the operator writes annotations, labels and finalizers that begin with a2a.delegation.dev/
    messageExpression: >-
      ((size(variables.operatorFields) == 0 ? [] : ['only the operator writes ' + variables.operatorFields.join(', ')
      + (oldObject != null ? ': leave that as it is, with kubectl apply, edit or patch'
      : ': remove that from the manifest, and for a new message also spec.messageId and spec.contextId')])
      + variables.foreignAuthors.map(field,
      field + ' has to be the user who makes this request: set it to "' + variables.user + '"'
      + (field.endsWith('spec.author') ? ', or leave it out' : ''))
      + (oldObject != null ? [] : ['To restore a backup, use a trusted account, such as a cluster administrator']))
      .join('. ')
  - expression: >-
      !variables.isDelegation || variables.extraRunOf == '' || variables.isTrusted
      || authorizer.group('a2a.delegation.dev').resource('delegationschedules')
      .namespace(request.namespace).name(variables.extraRunOf).check('update').allowed()
    reason: Forbidden
    message: >-
      only a user who may update a DelegationSchedule may create an extra run of it: remove the label
      a2a.delegation.dev/schedule, the annotation a2a.delegation.dev/scheduled-time and the ownerReference
  - expression: variables.isTrusted || size(variables.authorFields) == 0
    reason: Forbidden
    message: only the Delegation's author may make this change
    messageExpression: >-
      'only the author ' + variables.spec.?author.orValue('') + ' may change ' + variables.authorFields.join(', ')
      + ': ask that user, or cancel this Delegation and create your own'
  - expression: "!('canceledBy' in variables.changed) || 'cancel' in variables.changed || variables.isTrusted"
    reason: Forbidden
    message: "spec.canceledBy can only be set together with spec.cancel, and only once: leave it as it is"
  - expression: size(variables.anonymousDecisions) == 0 || variables.isTrusted
    reason: Forbidden
    messageExpression: >-
      'spec.' + variables.anonymousDecisions[?0].orValue('') + '.author is required, so that the record says who '
      + 'decided: set it to "' + variables.user + '"'
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: delegation-operator-author
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  policyName: delegation-operator-author
  validationActions: [Deny]
{{- end }}
