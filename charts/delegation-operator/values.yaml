# Prefix for object names. Defaults to a name derived from the release name.
fullnameOverride: ""

# Labels to add to all objects and pods. The chart's own labels take precedence.
commonLabels: {}

image:
  # Image repository. The manager, the web UI and the notifier all use this image.
  repository: ghcr.io/delegation-dev/delegation-operator/manager
  # Image tag. Defaults to the chart's appVersion.
  tag: ""
  # Image digest, such as sha256:…. Takes precedence over the tag.
  digest: ""
  # IfNotPresent, Always or Never. If empty, the Kubernetes default applies.
  pullPolicy: ""

# Image pull Secrets for all pods.
imagePullSecrets: []

# Number of manager pods. Only the leader reconciles, but every pod receives push notifications.
replicas: 1

leaderElection:
  # Enables leader election. Required for more than one replica. The delivery guarantees don't depend on it.
  enabled: true

# How long a terminating manager may wait for in-flight sends. Set it to the longest attemptTimeout plus 30 seconds.
terminationGracePeriodSeconds: 330

podDisruptionBudget:
  # Creates a PodDisruptionBudget for the manager.
  enabled: false
  # Number or percentage of replicas that may be evicted. Must not be 0, which would block node drains.
  maxUnavailable: 1

# Topology spread constraints for the manager's pods. The labelSelector defaults to those pods.
topologySpreadConstraints: []

# Namespaces to watch. They must exist, and each gets a Role instead of the ClusterRole. Defaults to all namespaces.
namespaces: []

credentials:
  # Where the manager may read Secrets. Granted: in namespaces that bind delegation-operator-secret-reader-role. All: in
  # every watched namespace, which also lets it see changes immediately.
  secrets: Granted

egress:
  # CIDRs, IP addresses and host names that are exempt from deny rules. The most specific entry wins.
  allow: []
  # CIDRs, IP addresses and host names that the manager must not call.
  deny: []
  proxy:
    # Optional HTTP proxy for agents, agent cards, token endpoints and keys, such as http://proxy.example.com:3128.
    url: ""
    # Hosts that bypass the proxy, in NO_PROXY syntax. A CIDR matches only URLs that contain an IP address.
    exceptions: [.svc, .cluster.local]
    # Optional Secret in the release namespace with the proxy's username and password, under those keys.
    credentialsSecret: ""

bucket:
  # Name of an existing S3-compatible bucket for large and confidential results. If empty, no bucket is used.
  name: ""
  # S3 endpoint, such as https://s3.example.com. Defaults to Amazon S3.
  endpoint: ""
  # Bucket region. Detected automatically if empty.
  region: ""
  # Addressing style: path for HOST/BUCKET, or virtual for BUCKET.HOST. If empty or auto, it depends on the server.
  addressing: ""
  # Secret in the release namespace with accesskey, secretkey and optionally ca.crt. If empty, the pod's cloud identity
  # is used.
  credentialsSecret: ""
  # Upload headers that the bucket policy requires, such as x-amz-server-side-encryption: aws:kms.
  uploadHeaders: {}

ui:
  # Deploys the web UI, with a Service on port 8080. Put an OIDC proxy in front of it.
  enabled: false
  # External URL of the web UI, such as https://agents.example.com. Notifications link to it.
  url: ""
  # Namespaces that the web UI suggests to users who can read them. Defaults to the top-level namespaces value. Users
  # can also enter other names.
  namespaces: []
  # Secret with read-only bucket keys, in the same format as bucket.credentialsSecret. If empty, the pod's cloud
  # identity is used.
  bucketCredentialsSecret: ""
  # Existing ServiceAccount whose cloud identity can read the bucket. If empty, the default ServiceAccount is used.
  serviceAccountName: ""
  # Environment variables for the web UI.
  env: []
  # Additional volumes for the web UI's pod.
  extraVolumes: []
  # Additional volume mounts for the web UI's container.
  extraVolumeMounts: []
  # Resource requests and limits for the web UI.
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 512Mi

push:
  # Receives push notifications from agents, with a Service on port 8444.
  enabled: false
  # Base URL at which agents reach that Service, such as https://push.example.com/a2a. Required if push is enabled.
  url: ""
  # Secret with tls.crt and tls.key. If empty, the manager serves plain HTTP, and your Ingress or Gateway must terminate
  # TLS.
  certSecret: ""
  # Annotations for the Service.
  serviceAnnotations: {}

metrics:
  # Serves metrics over HTTPS, with a Service on port 8443. Scrapers need the delegation-operator-metrics-reader
  # ClusterRole.
  enabled: false
  # Secret with tls.crt and tls.key. If empty, the manager uses a self-signed certificate.
  certSecret: ""
  # Annotations for the Service.
  serviceAnnotations: {}

serviceMonitor:
  # Creates a ServiceMonitor for the Prometheus operator. Requires metrics.enabled.
  enabled: false
  # Scrape interval. Defaults to the global interval of Prometheus.
  interval: ""
  # Additional labels, to match the serviceMonitorSelector of your Prometheus.
  labels: {}
  # TLS settings for the ServiceMonitor. The default accepts any certificate; with metrics.certSecret, set the CA.
  tlsConfig:
    insecureSkipVerify: true

prometheusRule:
  # Creates the alerts as a PrometheusRule for the Prometheus operator. Enable it in one release per cluster.
  enabled: false
  # Additional labels, to match the ruleSelector of your Prometheus.
  labels: {}

notifier:
  # Runs the notifier, which reports questions, stalls, decisions, failures and results.
  enabled: false
  # Secret in the release namespace. Notification services refer to its keys as $key.
  secret: ""
  # Notification services and their options, keyed by TYPE or TYPE.NAME, such as slack or webhook.audit.
  services: {}
  # Who is notified. Each entry lists recipients, and can filter by triggers, namespaces and a label selector.
  subscriptions: []
  # Message templates that override the defaults, with the same keys as services.
  templates: {}
  # Environment variables for the notifier.
  env: []
  # Additional volumes for the notifier's pod.
  extraVolumes: []
  # Additional volume mounts for the notifier's container.
  extraVolumeMounts: []
  # Resource requests and limits for the notifier.
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 512Mi

networkPolicy:
  # Creates NetworkPolicies for the manager and the notifier.
  enabled: false
  # Labels of the namespaces that may scrape metrics.
  metricsFrom:
    metrics: enabled
  # Labels of the namespaces that may send push notifications, usually that of your Ingress or Gateway.
  pushFrom:
    kubernetes.io/metadata.name: gateways
  # Egress rules for reaching agents. The default allows all namespaces except the manager's and kube-system.
  egress: []
  # Additional egress rules for the bucket and the cloud identity provider. Port 443 is always allowed.
  bucketEgress: []

approverPolicy:
  # Allows replies only from users who have the approve verb on delegations.
  # Marking a job as done requires that verb too, unless the job is Unknown or has failed with ExpectationNotMet.
  enabled: false

sharedRoles:
  # Creates the admission policies and the ClusterRoles for users, metrics and credentials. Enable it in exactly one
  # release per cluster.
  create: true
  # Aggregates the user-facing roles into the built-in view, edit and admin roles.
  aggregate: true

crds:
  # Installs and upgrades the CRDs.
  install: true
  # Keeps the CRDs and all Delegations after helm uninstall, and if Argo CD or Flux prunes the operator. Required if
  # crds.install is false.
  keep: true

serviceAccount:
  # Name of the ServiceAccount that the chart creates for the manager. Defaults to the name of its Deployment. Must
  # contain controller-manager if sharedRoles.create is false.
  name: ""
  # Annotations for the manager's ServiceAccount.
  annotations: {}

# Additional command-line flags for the manager. Run the image with --help to list them.
extraArgs: []

# Environment variables for the manager.
env: []

# Additional volumes for the manager's pod.
extraVolumes: []

# Additional volume mounts for the manager's container.
extraVolumeMounts: []

# Resource requests and limits for the manager.
resources:
  requests:
    cpu: 250m
    memory: 64Mi
  limits:
    memory: 512Mi

# Annotations for all pods.
podAnnotations: {}

# Additional labels for all pods.
podLabels: {}

# Security context for all pods.
podSecurityContext:
  runAsNonRoot: true
  seccompProfile:
    type: RuntimeDefault

# Priority class for all pods.
priorityClassName: ""

# Node selector for all pods.
nodeSelector: {}

# Tolerations for all pods.
tolerations: []

# Affinity for the manager's pods.
affinity: {}
