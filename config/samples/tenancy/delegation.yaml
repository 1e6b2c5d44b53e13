apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata:
  name: status-2026-09
  namespace: books
spec:
  agentRef:
    name: finance
    namespace: platform
  # The operator sends this id as books/m-71, so that no other namespace can use it.
  messageId: m-71
  message:
    parts:
    - text: Is September 2026 reconciled?
