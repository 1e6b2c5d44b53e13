# OAuth 2.0 token exchange with a ServiceAccount token, as for Google's workload identity federation
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: token-exchange
spec:
  cardURL: https://finance.example.com
  authentication:
    oauth2:
      tokenURL: https://sts.googleapis.com/v1/token
      tokenExchange:
        serviceAccountName: token-exchange
        audience: https://iam.googleapis.com/projects/PROJECT_NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER
      parameters:
        audience: //iam.googleapis.com/projects/PROJECT_NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER
      scopes:
      - https://www.googleapis.com/auth/cloud-platform
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: token-exchange
