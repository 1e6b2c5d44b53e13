# Optional: limits the manager's traffic. Patch the addresses and labels in an overlay. Your network plugin must
# enforce NetworkPolicies.
resources:
- manager.yaml
