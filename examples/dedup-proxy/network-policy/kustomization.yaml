# Adapt the addresses and labels. Your network plugin must enforce NetworkPolicies.
resources:
- policies.yaml
