apiVersion: apps/v1
kind: Deployment
metadata:
  name: dedup-proxy
  labels: &labels
    app.kubernetes.io/name: dedup-proxy
spec:
  replicas: 2
  selector:
    matchLabels: *labels
  template:
    metadata:
      labels: *labels
      annotations:
        kubectl.kubernetes.io/default-container: dedup-proxy
    spec:
      automountServiceAccountToken: false
      # Longer than the 25s in which a stopping proxy lets sends come to their end.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: dedup-proxy
        image: ghcr.io/delegation-dev/delegation-operator/manager:0.1.0
        command: [/dedup-proxy]
        args:
        - --listen=:8080
        - --upstream=http://finance:8090
        - --store-file=/etc/dedup-proxy/store
        - --principal=jwt
        - --jwt-issuer=https://issuer.example.com
        - --jwt-audience=finance
        - --jwks-url=https://issuer.example.com/keys
        - --lookup=best-effort
        - --metrics-bind-address=:9090
        - --health-probe-bind-address=:8081
        # The manager calls for every namespace. Serve only the RemoteAgents of these, separated by commas.
        - --namespaces=$(POD_NAMESPACE)
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef: {fieldPath: metadata.namespace}
        ports:
        - {name: a2a, containerPort: 8080}
        - {name: metrics, containerPort: 9090}
        - {name: health, containerPort: 8081}
        readinessProbe:
          httpGet: {path: /readyz, port: health}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 50m, memory: 64Mi}
          limits: {memory: 512Mi}
        volumeMounts:
        - {name: store, mountPath: /etc/dedup-proxy, readOnly: true}
      volumes:
      - name: store
        secret:
          secretName: dedup-proxy-store
          items:
          - {key: store, path: store}
