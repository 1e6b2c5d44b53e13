# This job's agent has the same name as the samples' agent, but is in another namespace.
apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata:
  name: shared
spec:
  agentRef:
    namespace: agents
    name: finance
  message:
    parts:
    - valueFrom:
        artifactRef:
          delegation: reconcile-2026-09
    - valueFrom:
        resultsOf:
          delegations: [elsewhere, reconcile-2026-09]
