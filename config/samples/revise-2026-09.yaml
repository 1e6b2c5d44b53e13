apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata:
  name: revise-2026-09
  labels:
    example: revision
spec:
  agentRef:
    name: finance
  messageId: m-73
  # A revision is a new task in the same conversation. It waits until the first has finished.
  refines:
  - name: reconcile-2026-09
  message:
    parts:
    - text: Leave out bank fees
