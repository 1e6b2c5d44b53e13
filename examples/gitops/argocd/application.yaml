# Syncs a directory of Delegations.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: finance
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.com/finance.git
    path: delegations
    targetRevision: main
  destination:
    server: https://kubernetes.default.svc
    namespace: finance
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
    syncOptions:
    - CreateNamespace=true
    - ServerSideApply=true
