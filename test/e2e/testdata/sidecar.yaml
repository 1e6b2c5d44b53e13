# A kustomization of the sidecar sample. Its agent responds and stops slowly, and keeps its tasks on the proxy's volume.
resources:
- ${SAMPLE}
images:
- name: ghcr.io/delegation-dev/delegation-operator/manager
  newName: ${REPOSITORY}/manager
  newTag: "${TAG}"
patches:
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: finance
    spec:
      template:
        spec:
          containers:
          - name: agent
            args: [--listen=127.0.0.1:8090, --dedup=false, --delay-response=${DELAY}, --data-dir=/data/agent]
            lifecycle:
              preStop:
                sleep: {seconds: 7}
            volumeMounts:
            - {name: dedup-proxy-data, mountPath: /data}
