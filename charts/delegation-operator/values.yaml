# Prefix of the objects' names. Derived from the release's name if empty.
fullnameOverride: ""

image:
  # Repository of the manager's image.
  repository: ghcr.io/delegation-dev/delegation-operator/manager
  # The image's tag. The chart's appVersion if empty.
  tag: ""
  # Digest such as sha256:…, which overrides the tag.
  digest: ""
  # IfNotPresent, Always or Never; Kubernetes' own choice when empty.
  pullPolicy: ""

# Secrets for pulling the images.
imagePullSecrets: []

# Number of manager pods. The leader does the work; all receive push notifications.
replicas: 1

leaderElection:
  # Lets one of several replicas do the work. Safety does not depend on it.
  enabled: true

# How long a stopping manager may wait for the responses to its open sends. Allow the longest attemptTimeout plus 30.
terminationGracePeriodSeconds: 330

podDisruptionBudget:
  # Creates a PodDisruptionBudget for the manager.
  enabled: false
  # Number or percentage of replicas that may be evicted. Not 0, which would block node drains.
  maxUnavailable: 1

# Spread constraints of the manager's pods. The labelSelector defaults to the manager's.
topologySpreadConstraints: []

# Existing namespaces to work in, with Roles instead of a ClusterRole. All namespaces if empty.
namespaces: []

credentials:
  # Where the manager may read Secrets. Granted: in namespaces that bind delegation-operator-secret-reader-role. All: in
  # every namespace it works in; it then sees changes immediately.
  secrets: Granted

egress:
  # CIDRs, IP addresses and host names that are exempt from denials. The most specific entry decides.
  allow: []
  # CIDRs, IP addresses and host names that the manager must not call.
  deny: []
  proxy:
    # HTTP proxy for agents, cards, token endpoints and keys, such as http://proxy.example.com:3128. None if empty.
    url: ""
    # Hosts that the manager connects to directly, written as in NO_PROXY. A CIDR matches only URLs with an address.
    exceptions: [.svc, .cluster.local]
    # Secret in the release's namespace with the keys username and password for the proxy. None if empty.
    credentialsSecret: ""

bucket:
  # S3-compatible bucket for large and confidential results. It must exist. None if empty.
  name: ""
  # URL of the bucket's server, such as https://s3.example.com. Amazon S3 if empty.
  endpoint: ""
  # Region of the bucket. If empty, the server is asked for it.
  region: ""
  # Addressing style: path for HOST/BUCKET, or virtual for BUCKET.HOST. If empty or auto, it depends on the server.
  addressing: ""
  # Secret in the release's namespace with accesskey, secretkey and optionally ca.crt. The cloud identity if empty.
  credentialsSecret: ""
  # Headers that the bucket's policy demands of an upload, such as x-amz-server-side-encryption: aws:kms.
  uploadHeaders: {}

ui:
  # Runs the web page at port 8080 of a Service, for people without kubectl. Put an OIDC proxy in front of it.
  enabled: false
  # The page's image, with tag or digest. The released image if empty.
  image: ""
  # The address at which people open the page, such as https://agents.example.com. Notifications link to it.
  url: ""
  # Namespaces that the page offers to the users who may read them; the value of namespaces if empty. Users can type
  # other names.
  namespaces: []
  # Secret with read-only keys for the bucket, in the format of bucket.credentialsSecret. The cloud identity if empty.
  bucketCredentialsSecret: ""
  # Existing ServiceAccount whose cloud identity may read the bucket. The namespace's default if empty.
  serviceAccountName: ""
  # Environment variables of the page.
  env: []
  # Requests and limits of the page.
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 512Mi

push:
  # Takes agents' push notifications at port 8444 of a Service.
  enabled: false
  # Base URL by which agents reach that Service, such as https://push.example.com/a2a. Needed where push is enabled.
  url: ""
  # Secret with tls.crt and tls.key; plain HTTP when empty, for an Ingress or a Gateway that ends TLS.
  certSecret: ""
  # Annotations of the Service.
  serviceAnnotations: {}

metrics:
  # Serves metrics over HTTPS at port 8443 of a Service. Readers need the ClusterRole
  # delegation-operator-metrics-reader.
  enabled: false
  # Secret with tls.crt and tls.key. A self-signed certificate if empty.
  certSecret: ""
  # Annotations of the Service.
  serviceAnnotations: {}

serviceMonitor:
  # Makes a ServiceMonitor for the Prometheus operator. Needs metrics.enabled.
  enabled: false
  # Time between scrapes; Prometheus' own when empty.
  interval: ""
  # Labels by which a Prometheus chooses it.
  labels: {}
  # TLS settings of the ServiceMonitor. The default accepts any certificate; with metrics.certSecret, set the CA.
  tlsConfig:
    insecureSkipVerify: true

prometheusRule:
  # Creates the alerts as a PrometheusRule for the Prometheus operator. Enable it in one release per cluster.
  enabled: false
  # Labels by which a Prometheus chooses it.
  labels: {}

notifier:
  # Runs the notifier, which reports questions, stalls, decisions, failures and results.
  enabled: false
  # The notifier's image, with tag or digest. The released image if empty.
  image: ""
  # Secret in the release's namespace. Services refer to its keys as $key.
  secret: ""
  # Options of each service, by TYPE or TYPE.NAME, such as slack or webhook.audit.
  services: {}
  # Who is notified. Each entry has recipients, and may be limited by triggers, namespaces and a label selector.
  subscriptions: []
  # Templates that replace the default ones, by the key of their service.
  templates: {}
  # Environment variables of the notifier.
  env: []
  # Requests and limits of the notifier.
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 512Mi

networkPolicy:
  # Creates a NetworkPolicy for the manager.
  enabled: false
  # Labels of the namespaces that metrics are read from.
  metricsFrom:
    metrics: enabled
  # Labels of the namespaces that pushes come from, those of the Ingress or Gateway.
  pushFrom:
    kubernetes.io/metadata.name: gateways
  # Egress rules for reaching agents. If empty, all namespaces except the manager's and kube-system.
  egress: []
  # Further egress rules for reaching the bucket and the cloud identity. Port 443 is always open.
  bucketEgress: []

approverPolicy:
  # Allows replies only from users with the verb approve on delegations.
  enabled: false

sharedRoles:
  # Creates the admission policies and the ClusterRoles for people, metrics and credentials. Enable it in
  # exactly one release per cluster.
  create: true
  # Makes the roles for people part of the cluster's view, edit and admin.
  aggregate: true

crds:
  # Installs and upgrades the CRDs.
  install: true
  # Keeps the CRDs and all Delegations after helm uninstall, and if Argo CD or Flux prunes the operator. Required if crds.install is false.
  keep: true

serviceAccount:
  # Annotations of the manager's ServiceAccount.
  annotations: {}

# More flags of the manager; bin/manager --help lists them.
extraArgs: []

# Environment variables of the manager.
env: []

# Requests and limits of the manager.
resources:
  requests:
    cpu: 250m
    memory: 64Mi
  limits:
    memory: 512Mi

# Annotations of all pods.
podAnnotations: {}

# Additional labels of all pods.
podLabels: {}

# Priority class of all pods.
priorityClassName: ""

# Node selector of all pods.
nodeSelector: {}

# Tolerations of all pods.
tolerations: []

# Affinity of the manager's pods.
affinity: {}
