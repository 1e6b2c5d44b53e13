# Installs the operator from its repository. For the image, see docs/install.md#get-the-image.
# If you delete this Application, the CRDs and all Delegations stay.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: delegation-operator
  namespace: argocd
  finalizers: [resources-finalizer.argocd.argoproj.io]
spec:
  project: default
  source:
    repoURL: https://github.com/delegation-dev/delegation-operator
    path: charts/delegation-operator
    targetRevision: v0.1.0
    # If you build the image yourself, set targetRevision to its commit, and add:
    # helm:
    #   valuesObject:
    #     image: {repository: IMAGE, tag: VERSION}
  destination:
    server: https://kubernetes.default.svc
    namespace: delegation-operator-system
  syncPolicy:
    automated:
      prune: true
      selfHeal: true
    syncOptions:
    - CreateNamespace=true
    - ServerSideApply=true
