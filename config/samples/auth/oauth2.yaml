# OAuth 2.0 with the client credentials grant
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: oauth2
spec:
  cardURL: https://finance.example.com
  authentication:
    oauth2:
      tokenURL: https://login.example.com/oauth2/token
      clientId: delegation-operator
      clientSecretRef:
        name: oauth2
        key: client-secret
      scopes:
      - a2a.send
---
apiVersion: v1
kind: Secret
metadata:
  name: oauth2
type: Opaque
stringData:
  client-secret: replace-me
