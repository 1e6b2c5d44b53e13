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
- ../admission
# kustomize doesn't know that admission policies have no namespace. Unlike patches, transformers run after it adds one.
transformers:
- |-
  apiVersion: builtin
  kind: PatchTransformer
  metadata:
    name: remove-namespace
  target:
    group: admissionregistration.k8s.io
  patch: '[{"op": "remove", "path": "/metadata/namespace"}]'
