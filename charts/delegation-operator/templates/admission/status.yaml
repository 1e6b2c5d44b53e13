{{- if .Values.sharedRoles.create }}
# The manager acts on what a status or a receipt says, for example by polling its taskId with the agent's credentials.
# RBAC alone would let a namespace's administrator write one that names the task of another namespace.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: delegation-operator-status
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [delegations/status, delegationschedules/status, remoteagents/status]
      operations: [UPDATE]
      scope: Namespaced
    - apiGroups: [a2a.delegation.dev]
      apiVersions: ["*"]
      resources: [delegationreceipts]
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
  - name: isReceipt
    expression: request.resource.resource == 'delegationreceipts'
  # After a deletion with --cascade=foreground or orphan, the garbage collector has to remove its finalizer.
  # Its cluster-wide permission sets it apart from a tenant, who could fill the metadata that the manager lists.
  - name: isFinalizing
    expression: >-
      oldObject != null && has(dyn(oldObject.metadata).deletionTimestamp) && dyn(object.spec) == dyn(oldObject.spec)
      && authorizer.group('a2a.delegation.dev').resource('delegationreceipts').check('patch').allowed()
  validations:
  - expression: "!variables.isReceipt || variables.isFinalizing"
    reason: Forbidden
    message: >-
      only the operator writes a receipt. To restore a backup, use a trusted account, such as a cluster administrator
  - expression: variables.isReceipt
    reason: Forbidden
    message: >-
      only the operator writes a status. To restore a backup, use a trusted account, such as a cluster administrator
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: delegation-operator-status
  labels:
    {{- include "delegation-operator.labels" . | nindent 4 }}
spec:
  policyName: delegation-operator-status
  validationActions: [Deny]
{{- end }}
