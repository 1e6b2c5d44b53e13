apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  strategy: {type: Recreate, rollingUpdate: null}
  template:
    spec:
      # Longer than the 25s in which a stopping proxy lets sends come to their end.
      terminationGracePeriodSeconds: 45
      securityContext:
        fsGroup: 65532
      containers:
      - name: dedup-proxy
        image: ghcr.io/delegation-dev/delegation-operator/dedup-proxy:0.1.0
        args:
        - --listen=:8080
        - --upstream=http://127.0.0.1:8090
        - --store=sqlite:/var/lib/dedup-proxy/messages.db
        # The proxy identifies callers by the credential that the agent verifies. With
        # tokens, --principal=jwt is better: a renewed token is the same caller.
        - --principal=credential
        - --principal-key-file=/etc/dedup-proxy/key
        - --lookup=best-effort
        - --metrics-bind-address=:9090
        - --health-probe-bind-address=:8081
        ports:
        - {name: a2a, containerPort: 8080}
        - {name: metrics, containerPort: 9090}
        - {name: health, containerPort: 8081}
        livenessProbe:
          httpGet: {path: /healthz, port: health}
        readinessProbe:
          httpGet: {path: /readyz, port: health}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          # Here and not in the pod's, which is the agent's to set. So is whether a
          # ServiceAccount's token is mounted; the proxy needs none.
          seccompProfile: {type: RuntimeDefault}
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 50m, memory: 64Mi}
          limits: {memory: 512Mi}
        env:
        - {name: GOMEMLIMIT, value: 256MiB} # half of the limit: a large body overshoots it
        volumeMounts:
        - {name: dedup-proxy-data, mountPath: /var/lib/dedup-proxy}
        - {name: dedup-proxy-key, mountPath: /etc/dedup-proxy, readOnly: true}
      volumes:
      - name: dedup-proxy-data
        persistentVolumeClaim: {claimName: dedup-proxy-data}
      # kubectl create secret generic dedup-proxy-key --from-file=key=<(head -c 32 /dev/urandom)
      - name: dedup-proxy-key
        secret: {secretName: dedup-proxy-key}
