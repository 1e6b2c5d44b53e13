# Samples: adapt the addresses and labels. Your network plugin must enforce NetworkPolicies.
resources:
- manager.yaml
- dedup-proxy.yaml
