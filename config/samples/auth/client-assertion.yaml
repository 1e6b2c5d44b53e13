# OAuth 2.0 with a ServiceAccount token in place of a client secret, as for Microsoft Entra
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: client-assertion
spec:
  cardURL: https://finance.example.com
  authentication:
    oauth2:
      tokenURL: https://login.microsoftonline.com/TENANT_ID/oauth2/v2.0/token
      clientId: CLIENT_ID
      clientAssertion:
        serviceAccountName: client-assertion
        audience: api://AzureADTokenExchange
      scopes:
      - api://finance/.default
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: client-assertion
