# For examples/dedup-proxy/deployment. Ingress: the manager, and scrapes from labeled namespaces. Egress: the
# agent, the database, the token issuer and DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dedup-proxy
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dedup-proxy
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: delegation-operator-system
      podSelector:
        matchLabels:
          control-plane: controller-manager
    ports:
    - {protocol: TCP, port: 8080}
  - from:
    - namespaceSelector:
        matchLabels:
          metrics: enabled
    ports:
    - {protocol: TCP, port: 9090}
  egress:
  - to:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: kube-system
    ports:
    - {protocol: UDP, port: 53}
    - {protocol: TCP, port: 53}
  - to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: finance
    ports:
    - {protocol: TCP, port: 8090}
  - to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: postgres
    ports:
    - {protocol: TCP, port: 5432}
  - ports:
    - {protocol: TCP, port: 443}
---
# With the sidecar the agent listens at loopback, and the proxy is the only way in.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: finance
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: finance
  policyTypes: [Ingress]
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: delegation-operator-system
      podSelector:
        matchLabels:
          control-plane: controller-manager
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: dedup-proxy
    ports:
    - {protocol: TCP, port: 8080}
    - {protocol: TCP, port: 8090}
