# Two replicas, of which one is the leader. They run on different nodes if possible, and a node drain
# evicts only one at a time.
#
#   helm upgrade --install … -f charts/delegation-operator/values-ha.yaml
replicas: 2
podDisruptionBudget:
  enabled: true
topologySpreadConstraints:
- topologyKey: kubernetes.io/hostname
  maxSkew: 1
  whenUnsatisfiable: ScheduleAnyway
