# One RemoteAgent for several namespaces: the namespace platform has the agent's
# credentials, and books uses it. See docs/security.md.
#
#   kubectl apply -k config/samples/tenancy
resources:
- namespaces.yaml
- remoteagent.yaml
- delegation.yaml
