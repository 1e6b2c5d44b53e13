# Every value differs from the default, so that a server takes all that the chart can make.
fullnameOverride: other
image:
  repository: registry.example.com/delegation-operator
  tag: v1
  digest: sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
  pullPolicy: Always
imagePullSecrets:
- name: registry
replicas: 3
podDisruptionBudget:
  enabled: true
  maxUnavailable: 50%
topologySpreadConstraints:
- topologyKey: topology.kubernetes.io/zone
  maxSkew: 1
  whenUnsatisfiable: DoNotSchedule
credentials:
  secrets: All
egress:
  allow: [10.1.0.0/16, "*.example.com"]
  deny: [10.0.0.0/8, "::/0"]
  proxy: {url: "http://proxy.example.com:3128", exceptions: [.svc, 10.1.0.0/16], credentialsSecret: proxy}
ui: {enabled: true, url: "https://agents.example.com", namespaces: [books]}
push:
  enabled: true
  url: https://push.example.com/a2a
  certSecret: push-cert
  serviceAnnotations:
    example.com/a: b
metrics:
  enabled: true
  certSecret: metrics-cert
  serviceAnnotations:
    example.com/a: b
prometheusRule:
  enabled: true
  labels:
    release: prometheus
serviceMonitor:
  enabled: true
  interval: 30s
  labels:
    release: prometheus
  tlsConfig:
    serverName: metrics.example.com
    ca:
      secret:
        name: metrics-cert
        key: ca.crt
notifier:
  enabled: true
  secret: notifier
  services:
    slack: {token: $slack-token}
  subscriptions:
  - recipients: ["slack:approvals"]
  templates:
    slack: {message: "{{ .title }}"}
networkPolicy:
  enabled: true
  metricsFrom:
    kubernetes.io/metadata.name: monitoring
  pushFrom:
    kubernetes.io/metadata.name: ingress
  egress:
  - to:
    - ipBlock:
        cidr: 10.1.0.0/16
approverPolicy:
  enabled: true
sharedRoles:
  create: true
  aggregate: false
crds:
  keep: false
serviceAccount:
  name: operator
  annotations:
    example.com/a: b
extraArgs: [--event-qps=20, --log-level=debug]
env:
- name: GOMEMLIMIT
  value: 400MiB
resources:
  requests:
    cpu: "1"
    memory: 256Mi
  limits:
    memory: 1Gi
extraVolumes:
- {name: ca, configMap: {name: ca}}
extraVolumeMounts:
- {name: ca, mountPath: /etc/ssl/certs}
commonLabels:
  release: common
  cost-center: "4711"
podSecurityContext:
  fsGroup: 2000
podAnnotations:
  example.com/a: b
podLabels:
  example.com/a: b
priorityClassName: system-cluster-critical
nodeSelector:
  kubernetes.io/os: linux
tolerations:
- key: example.com/a
  operator: Exists
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
      - matchExpressions:
        - {key: kubernetes.io/arch, operator: In, values: [amd64, arm64]}
bucket:
  name: results
  uploadHeaders:
    x-amz-server-side-encryption: aws:kms
