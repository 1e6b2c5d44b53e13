# A ServiceAccount token that is valid only for this agent
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: service-account-token
spec:
  cardURL: https://finance.example.com
  authentication:
    serviceAccountToken:
      serviceAccountName: finance-client
      audience: https://finance.example.com
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: finance-client
