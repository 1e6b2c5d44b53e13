# A mistake: a reply to a finished task. The operator rejects it, and the condition says what to do.
apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata:
  name: late-question-2026-09
  labels:
    a2a.delegation.dev/example: late
spec:
  agentRef:
    name: finance
  messageId: m-90
  continues:
    name: reconcile-2026-09
  message:
    parts:
    - text: And without the bank fees?
