# kagent 1.0 in the same cluster. See docs/platforms.md#kagent.
# Replace the namespace and the name of the Agent, at the end of cardURL.
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: kagent
spec:
  cardURL: http://kagent-controller.kagent.svc:8083/agents/kagent/my-agent
  headers:
  # The owner of the conversations. By default, kagent trusts this header.
  - name: X-User-Id
    value: delegation-operator
  contract:
    # kagent accepts only contextIds that it generated.
    contextId: Server
