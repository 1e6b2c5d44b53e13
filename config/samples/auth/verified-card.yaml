# A card that must be signed by the agent's owner (A2A 1.0, section 8.4)
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: verified-card
spec:
  cardURL: https://finance.example.com
  verification:
    secretRef:
      name: verified-card
      key: keys.pem
---
apiVersion: v1
kind: Secret
metadata:
  name: verified-card
type: Opaque
stringData:
  # The public key of the agent's owner, in PEM or as a JWK set.
  keys.pem: |
    -----BEGIN PUBLIC KEY-----
    replace-me
    -----END PUBLIC KEY-----
