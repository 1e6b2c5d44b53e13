# kagent 1.x in the same cluster. For kagent 0.10, use kagent-0.10.yaml. See docs/platforms.md#kagent.
# Replace the namespace and the name of the Agent at the end of cardURL, and its name in X-User-Id.
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: kagent
spec:
  cardURL: http://kagent-controller.kagent.svc:8083/agents/kagent/my-agent
  headers:
  # The owner of the conversations. By default, kagent trusts this header. Give each RemoteAgent its own user.
  - name: X-User-Id
    value: delegation-operator-my-agent
  contract:
    # kagent accepts only contextIds that it generated.
    contextId: Server
