# A patch of the component in this folder. It isn't a complete Deployment, so don't apply it by itself.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any
spec:
  strategy: {type: Recreate, rollingUpdate: null}
  template:
    spec:
      # The agent's shutdown and the proxy's, which follows it, share this time.
      terminationGracePeriodSeconds: 45
      securityContext:
        fsGroup: 65532
      initContainers:
      - name: dedup-proxy
        # A native sidecar stops after the agent, so the proxy records the agent's last responses.
        restartPolicy: Always
        image: ghcr.io/delegation-dev/delegation-operator/manager:0.1.0
        command: [/dedup-proxy]
        args:
        - --listen=:8080
        - --upstream=http://127.0.0.1:8090
        - --store=sqlite:/var/lib/dedup-proxy/messages.db
        # All senders share one set of messageIds, so a renewed token never repeats work. If senders
        # don't trust each other, use --principal=jwt or mtls. See docs/dedup-proxy.md.
        - --principal=anonymous
        - --lookup=best-effort
        - --metrics-bind-address=:9090
        - --health-probe-bind-address=:8081
        ports:
        - {name: a2a, containerPort: 8080}
        - {name: metrics, containerPort: 9090}
        - {name: health, containerPort: 8081}
        startupProbe:
          httpGet: {path: /healthz, port: health}
          periodSeconds: 1
          failureThreshold: 60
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
        volumeMounts:
        - {name: dedup-proxy-data, mountPath: /var/lib/dedup-proxy}
      volumes:
      - name: dedup-proxy-data
        persistentVolumeClaim: {claimName: dedup-proxy-data}
