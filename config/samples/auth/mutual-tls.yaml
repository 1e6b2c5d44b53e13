# A client certificate and a private CA. Create the Secret yourself, or with cert-manager.
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: mutual-tls
spec:
  cardURL: https://finance.example.com
  tls:
    caSecretRef:
      name: mutual-tls
      key: ca.crt
    clientCertSecretRef:
      name: mutual-tls
    serverName: finance.example.com
