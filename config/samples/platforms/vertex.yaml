# Google Vertex AI Agent Engine. See docs/platforms.md#google-vertex-ai-agent-engine.
# Replace the location, project id and number, engine id, pool and provider.
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: vertex
spec:
  interfaces:
  - url: https://us-central1-aiplatform.googleapis.com/v1beta1/projects/my-project/locations/us-central1/reasoningEngines/1234567890/a2a
    protocolBinding: HTTP+JSON
  authentication:
    oauth2:
      tokenURL: https://sts.googleapis.com/v1/token
      tokenExchange:
        serviceAccountName: vertex-client
        audience: https://iam.googleapis.com/projects/123456789012/locations/global/workloadIdentityPools/my-pool/providers/my-cluster
      parameters:
        # The same provider, without "https:".
        audience: //iam.googleapis.com/projects/123456789012/locations/global/workloadIdentityPools/my-pool/providers/my-cluster
      scopes:
      - https://www.googleapis.com/auth/cloud-platform
  headers:
  # The project whose quota the calls use.
  - name: X-Goog-User-Project
    value: my-project
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: vertex-client
