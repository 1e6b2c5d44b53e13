apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata:
  name: approve-2026-09
  labels:
    a2a.delegation.dev/example: approval
spec:
  agentRef:
    name: finance
  messageId: m-72
  # The reply waits until the agent asks. That works only without the approver policy and without fourEyes: both
  # require continues.digest, which exists only after the agent has asked.
  continues:
    name: reconcile-2026-09
  message:
    parts:
    - text: Approve
    - data:
        approve: true
        by: the controller
