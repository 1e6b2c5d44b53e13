# A JSON patch, because a strategic merge would put the proxy first, where kubectl logs and exec look by default.

# Fail the build instead of replacing the agent's own hooks.
- op: test
  path: /spec/template/spec/containers/0/lifecycle
  value: null

# The agent gets SIGTERM only after the proxy has drained its tasks.
- op: add
  path: /spec/template/spec/containers/0/lifecycle
  value:
    preStop:
      httpGet: {path: /drained, port: 8081}

# The drain begins with the proxy's SIGTERM. A native sidecar would get that only after the agent has stopped.
- op: add
  path: /spec/template/spec/containers/-
  value:
    name: dedup-proxy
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
    # Keep terminationGracePeriodSeconds in pod.yaml longer than this.
    - --drain-tasks=4m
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
