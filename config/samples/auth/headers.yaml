# Headers for a gateway, such as Cloudflare Access. They work with any authentication method
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: headers
spec:
  cardURL: https://finance.example.com
  headers:
  - name: CF-Access-Client-Id
    value: finance-client.access
  - name: CF-Access-Client-Secret
    secretRef:
      name: headers
      key: client-secret
---
apiVersion: v1
kind: Secret
metadata:
  name: headers
type: Opaque
stringData:
  client-secret: replace-me
