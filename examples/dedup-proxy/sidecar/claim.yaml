# The messages outlive the pod: the agent's card promises to remember them for 72h.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: dedup-proxy-data
spec:
  # The successor of an evicted pod has to wait, or it would get the polls for the tasks that are draining.
  accessModes: [ReadWriteOncePod]
  resources:
    requests: {storage: 1Gi}
