# What make demo installs: config/default with access to all Secrets. The demo runs the manager as a process.
resources:
- ../../../config/default
- credentials.yaml
patches:
- patch: |-
    $patch: delete
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: delegation-operator-controller-manager
      namespace: delegation-operator-system
