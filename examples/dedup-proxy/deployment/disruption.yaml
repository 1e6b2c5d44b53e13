apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dedup-proxy
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: dedup-proxy
