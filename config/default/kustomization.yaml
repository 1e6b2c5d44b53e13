namespace: delegation-operator-system
namePrefix: delegation-operator-
labels:
- includeSelectors: false
  includeTemplates: true
  pairs:
    app.kubernetes.io/name: delegation-operator
    app.kubernetes.io/managed-by: kustomize
resources:
- ../crd
- ../rbac
- ../manager
- ../author-policy
