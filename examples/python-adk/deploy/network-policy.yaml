# Any caller that reaches the agent can approve, so admit only the manager. The agent refuses the calls that
# the manager makes for other namespaces. See docs/guides/deploy-an-agent.md.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: clerk
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: clerk}
  policyTypes: [Ingress]
  ingress:
  - from:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: delegation-operator-system}
      podSelector:
        matchLabels: {control-plane: controller-manager}
    ports:
    - {protocol: TCP, port: 8000}
