apiVersion: v1
kind: Service
metadata:
  name: dedup-proxy
  labels: &labels
    app.kubernetes.io/name: dedup-proxy
spec:
  selector: *labels
  ports:
  - {name: http, port: 80, targetPort: a2a}
