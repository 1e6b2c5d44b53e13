# Authorization: Basic, with a username and password
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: basic
spec:
  cardURL: https://finance.example.com
  authentication:
    basic:
      secretRef:
        name: basic
---
apiVersion: v1
kind: Secret
metadata:
  name: basic
type: kubernetes.io/basic-auth
stringData:
  username: operator
  password: replace-me
