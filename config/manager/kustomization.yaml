resources:
- manager.yaml
images:
- name: controller
  newName: ghcr.io/delegation-dev/delegation-operator/manager
  newTag: 0.1.0
