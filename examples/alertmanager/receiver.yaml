apiVersion: apps/v1
kind: Deployment
metadata:
  name: alert-receiver
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: alert-receiver
  template:
    metadata:
      labels:
        app.kubernetes.io/name: alert-receiver
    spec:
      serviceAccountName: alert-receiver
      securityContext:
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      containers:
      - name: webhook
        image: alert-receiver
        args: [-hooks=hooks.yaml, -template, -verbose]
        workingDir: /etc/alert-receiver
        env:
        - name: AGENT
          value: investigator
        - name: TTL_SECONDS
          value: "604800" # 7 days
        - name: INPUT_TIMEOUT
          value: 1h
        - name: TOKEN
          valueFrom:
            secretKeyRef:
              name: alert-receiver
              key: token
        ports:
        - name: http
          containerPort: 9000
        readinessProbe:
          tcpSocket:
            port: http
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
          limits:
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities:
            drop: [ALL]
        volumeMounts:
        - name: config
          mountPath: /etc/alert-receiver
        - name: tmp
          mountPath: /tmp
      volumes:
      - name: config
        configMap:
          name: alert-receiver
          defaultMode: 0555
      - name: tmp
        emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: alert-receiver
spec:
  selector:
    app.kubernetes.io/name: alert-receiver
  ports:
  - name: http
    port: 9000
---
# webhook reads the whole request before it checks the token, so admit only Alertmanager's namespace.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: alert-receiver
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: alert-receiver
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: http
