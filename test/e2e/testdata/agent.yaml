# An agent behind a Service.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: ${NAME}
spec:
  selector:
    matchLabels: {app: "${NAME}"}
  template:
    metadata:
      labels: {app: "${NAME}"}
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: agent
        image: ${IMAGE}
        command: ["${COMMAND}"]
        args: [${ARGS}]
        resources:
          requests: {cpu: 100m}
        readinessProbe:
          tcpSocket: {port: 8090}
          periodSeconds: 2
        securityContext:
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
---
apiVersion: v1
kind: Service
metadata:
  name: ${NAME}
spec:
  selector: {app: "${NAME}"}
  ports:
  - {name: http, port: 80, targetPort: 8090}
