apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: finance
  namespace: platform
spec:
  cardURL: http://finance-agent.default.svc
  allowedNamespaces:
    from: Selector
    selector:
      # Select namespaces by name. A tenant may be able to set any other label on their own namespace.
      matchExpressions:
      - key: kubernetes.io/metadata.name
        operator: In
        values: [books]
