apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: kagent-adk
spec:
  cardURL: http://127.0.0.1:8000
