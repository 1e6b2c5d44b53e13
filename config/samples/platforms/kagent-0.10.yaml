# kagent 0.10 in the same cluster. For kagent 1.x, use kagent.yaml. See docs/platforms.md#kagent.
# Replace the namespace and the name of the Agent at the end of cardURL, and its name in X-User-Id.
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: kagent
spec:
  cardURL: http://kagent-controller.kagent.svc:8083/api/a2a/kagent/my-agent/
  headers:
  # The owner of the conversations. kagent lists a user's tasks at all agents, so give each RemoteAgent its own user.
  - name: X-User-Id
    value: delegation-operator-my-agent
