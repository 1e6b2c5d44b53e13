# A starting point for production. Copy it, and go through the checklist in docs/install.md#production.

# Two replicas, of which one is the leader. They run on different nodes if possible, and a node drain
# evicts only one at a time.
replicas: 2
podDisruptionBudget:
  enabled: true
topologySpreadConstraints:
- topologyKey: kubernetes.io/hostname
  maxSkew: 1
  whenUnsatisfiable: ScheduleAnyway

# Only users with the delegation-operator-approver role may reply to an agent's question.
approverPolicy:
  enabled: true

# serviceMonitor and prometheusRule require the Prometheus operator. Add the labels that your Prometheus selects.
metrics:
  enabled: true
serviceMonitor:
  enabled: true
prometheusRule:
  enabled: true

# Without this, any pod can exhaust the manager's memory through its probe and metrics ports.
# Label the namespace of your Prometheus with metrics=enabled. The manager can then reach pods in other namespaces,
# and any address on the ports of DNS (53) and of the API server (443, 6443, 8443 and 16443). For other agents or an
# HTTP proxy, set networkPolicy.egress.
networkPolicy:
  enabled: true

# Tenants choose their agents' URLs. Deny what they must not reach, such as the addresses of your databases.
egress:
  deny: []

# Without a bucket, results larger than about 3.5 MiB can't be stored.
bucket:
  name: ""
