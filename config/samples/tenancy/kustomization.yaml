# One RemoteAgent for several namespaces: the platform namespace holds the agent's
# credentials, and books uses it. See docs/security.md.
#
#   kubectl apply -k config/samples/tenancy
resources:
- namespaces.yaml
- remoteagent.yaml
- delegation.yaml
