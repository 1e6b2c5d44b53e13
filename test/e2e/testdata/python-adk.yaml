# The kustomization of the ADK example, with the image and the manager's namespace under test.
resources:
- ../examples/python-adk/deploy
patches:
- target: {kind: NetworkPolicy}
  patch: |
    - op: replace
      path: /spec/ingress/0/from/0/namespaceSelector/matchLabels
      value: {kubernetes.io/metadata.name: "${SYSTEM}"}
images:
- name: localhost/clerk
  newName: ${REPOSITORY}/python-adk
  newTag: "${TAG}"
