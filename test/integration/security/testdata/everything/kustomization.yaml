# The manager with two replicas, metrics, push and all Secrets, and the optional policies.
resources:
- manifests.yaml
- ../../../../../config/policy
- ../../../../../config/network-policy
- ../../../../../examples/dedup-proxy/network-policy
