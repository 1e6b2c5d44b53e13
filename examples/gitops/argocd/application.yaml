# Syncs a directory with a team's RemoteAgents and Delegations. Give the Delegations no sync waves, and keep them apart from
# PostSync hooks: Argo CD would wait for the jobs, and apply no further commit meanwhile. Each job needs a messageId and a notAfter.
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
    retry:
      limit: 5
      refresh: true # a commit that corrects a refused manifest doesn't wait for these retries
    syncOptions:
    - CreateNamespace=true
    - ServerSideApply=true
