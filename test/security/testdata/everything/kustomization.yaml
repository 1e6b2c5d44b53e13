# The manager with two replicas, metrics, push and all credentials, and the optional policies.
resources:
- manifests.yaml
- ../../../../config/policy
- ../../../../config/network-policy
- ../../../../examples/dedup-proxy/network-policy
