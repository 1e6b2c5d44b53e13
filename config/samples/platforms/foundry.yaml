# Azure AI Foundry. See docs/platforms.md#azure-ai-foundry.
# Replace the account, project, agent, tenant id and client id.
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: foundry
spec:
  cardURL: https://my-account.services.ai.azure.com/api/projects/my-project/agents/my-agent/endpoint/protocols/a2a/agentCard/v1.0
  authentication:
    oauth2:
      tokenURL: https://login.microsoftonline.com/11111111-1111-1111-1111-111111111111/oauth2/v2.0/token
      clientId: 22222222-2222-2222-2222-222222222222
      clientAssertion:
        serviceAccountName: foundry-client
        audience: api://AzureADTokenExchange
      scopes:
      - https://ai.azure.com/.default
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: foundry-client
