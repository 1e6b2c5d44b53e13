# Deleting a CRD deletes all its objects, so Argo CD and Flux must not prune it.
commonAnnotations:
  argocd.argoproj.io/sync-options: Prune=false,Delete=false
  kustomize.toolkit.fluxcd.io/prune: disabled
resources:
- bases/a2a.delegation.dev_delegationreceipts.yaml
- bases/a2a.delegation.dev_delegations.yaml
- bases/a2a.delegation.dev_delegationschedules.yaml
- bases/a2a.delegation.dev_remoteagents.yaml
