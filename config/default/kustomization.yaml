# The operator with the chart's default values. See config/README.md for other settings.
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
- ../admission
