apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: finance
  labels:
    example: month-end
spec:
  # The card advertises the endpoint, and may declare that the agent deduplicates. spec.contract overrides that.
  cardURL: http://finance-agent.default.svc
  updates:
    pollInterval: 1s
