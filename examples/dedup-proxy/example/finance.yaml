apiVersion: apps/v1
kind: Deployment
metadata:
  name: finance
  labels:
    app.kubernetes.io/name: finance
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: finance
  template:
    metadata:
      labels:
        app.kubernetes.io/name: finance
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: agent
        image: ghcr.io/delegation-dev/delegation-operator/manager:0.1.0
        command: [/finance-agent]
        args: [--listen=127.0.0.1:8090, --dedup=false]
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 50m, memory: 64Mi}
          limits: {memory: 256Mi}
---
apiVersion: v1
kind: Service
metadata:
  name: finance
spec:
  selector:
    app.kubernetes.io/name: finance
  ports:
  - {name: http, port: 80, targetPort: 8080}
