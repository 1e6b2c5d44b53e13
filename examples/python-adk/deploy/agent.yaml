apiVersion: apps/v1
kind: Deployment
metadata:
  name: clerk
spec:
  # One process at a time locks the agent's files, so the old pod has to stop before the next one starts.
  replicas: 1
  strategy: {type: Recreate, rollingUpdate: null}
  selector:
    matchLabels: {app.kubernetes.io/name: clerk}
  template:
    metadata:
      labels: {app.kubernetes.io/name: clerk}
    spec:
      automountServiceAccountToken: false
      # Only this limits how long the agent may finish its open steps. Keep it longer than your slowest tool.
      terminationGracePeriodSeconds: 600
      # As process 1, Python would ignore a SIGTERM that arrives while it starts, and run for that whole period.
      shareProcessNamespace: true
      securityContext:
        runAsNonRoot: true
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: agent
        image: clerk
        env:
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef: {fieldPath: metadata.namespace}
        - {name: HOST, value: 0.0.0.0}
        - {name: PUBLIC_URL, value: "http://clerk.$(POD_NAMESPACE).svc"} # the Service, which the card advertises
        - {name: DATA, value: /data}
        # The manager calls for every namespace. Serve only the RemoteAgents of these, separated by commas.
        - {name: NAMESPACES, value: $(POD_NAMESPACE)}
        envFrom:
        - secretRef: {name: clerk} # OPENAI_API_KEY, and optionally OPENAI_BASE_URL, OPENAI_MODEL and SHOP_URL
        ports:
        - {name: a2a, containerPort: 8000}
        readinessProbe:
          httpGet: {path: /healthz, port: a2a}
          periodSeconds: 5
          timeoutSeconds: 5
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        resources:
          requests: {cpu: 100m, memory: 256Mi}
          limits: {memory: 1Gi}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - name: data
        persistentVolumeClaim: {claimName: clerk-data}
      - name: tmp
        emptyDir: {}
---
# The agent's tasks and sessions.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: clerk-data
spec:
  accessModes: [ReadWriteOncePod] # the successor of an evicted pod has to wait until that pod is gone
  resources:
    requests: {storage: 1Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: clerk
spec:
  selector: {app.kubernetes.io/name: clerk}
  publishNotReadyAddresses: true # without this, a mesh or an ingress sends no polls to a pod that is shutting down
  ports:
  - {name: http, port: 80, targetPort: a2a}
---
apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: clerk
spec:
  cardURL: http://clerk.shop.svc
