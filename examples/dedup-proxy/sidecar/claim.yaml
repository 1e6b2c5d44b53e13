# The messages outlive the pod: the agent's card promises to remember them for 72h.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dedup-proxy-data
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
