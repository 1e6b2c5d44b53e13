apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata:
  name: reconcile-2026-09
  labels:
    example: month-end
spec:
  agentRef:
    name: finance
  # With a fixed messageId, the work isn't repeated if the job is deleted and applied again.
  # With Argo CD, Flux or Helm, the job also needs a notAfter; see docs/gitops.md.
  messageId: m-71
  contextId: c-recon-09
  message:
    parts:
    - text: Reconcile September 2026
    - valueFrom:
        configMapKeyRef:
          name: september
          key: ledger.csv
      filename: ledger.csv
      mediaType: text/csv
    - valueFrom:
        configMapKeyRef:
          name: september
          key: bank.csv
      filename: bank.csv
      mediaType: text/csv
