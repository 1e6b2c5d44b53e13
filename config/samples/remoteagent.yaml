apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: finance
  labels:
    example: month-end
spec:
  # The card names the endpoint, and may say that the agent deduplicates. spec.contract overrides that.
  cardURL: http://finance-agent.default.svc
  updates:
    pollInterval: 1s
