# The sidecar sample as it is, except that its agent responds and works slowly.
resources:
- ${SAMPLE}
images:
- name: ghcr.io/delegation-dev/delegation-operator/manager
  newName: ${REPOSITORY}/manager
  newTag: "${TAG}"
patches:
- target: {kind: Deployment}
  patch: |
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --delay-response=${DELAY}}
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --delay=${TASK_DURATION}}
