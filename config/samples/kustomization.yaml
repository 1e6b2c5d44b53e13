# One month-end reconciliation and its revision:
#
#   kubectl apply -k config/samples
#
# The agent then asks for an approval. The reply is the second step, which approve-2026-09.yaml describes.
# cardURL points to a Service in the default namespace. Patch it if your agent is elsewhere.
resources:
- remoteagent.yaml
- reconcile-2026-09.yaml
- revise-2026-09.yaml
configMapGenerator:
- name: september
  files:
  - data/ledger.csv
  - data/bank.csv
  options:
    # A Delegation's message is immutable, so the ConfigMap's name must not change.
    disableNameSuffixHash: true
    labels:
      example: month-end
