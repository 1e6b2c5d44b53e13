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
  # DNS. Some clusters serve it from the node, which no selector matches, so this port is open to all addresses.
  - ports:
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
  # The token issuer, which may be the API server. These ports are open to all addresses.
  - ports:
    - {protocol: TCP, port: 443}
    - {protocol: TCP, port: 6443}
    - {protocol: TCP, port: 8443}
    - {protocol: TCP, port: 16443}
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
