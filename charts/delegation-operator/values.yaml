# Instead of a name made of the release's, for what belongs to one release. Alone a release delegation-operator has the names of config/default.
fullnameOverride: ""

image:
  # Where the cluster pulls the image from that docker build --target manager made.
  repository: controller
  # The image's tag.
  tag: latest
  # Digest such as sha256:…, which counts instead of the tag.
  digest: ""
  # IfNotPresent, Always or Never; Kubernetes' own choice when empty.
  pullPolicy: ""

# Secrets to pull the image with, as a pod has them.
imagePullSecrets: []

# Pods of the manager. One of them works, the others wait; all take pushes.
replicas: 1

leaderElection:
  # Lets one of several replicas do the work. Safety does not depend on it.
  enabled: true

podDisruptionBudget:
  # Keeps evictions from taking all replicas at once.
  enabled: false
  # How many replicas may be away: a number or a percentage. Not 0, which would let no node be drained.
  maxUnavailable: 1

# How replicas are spread, as a pod has it; those without a labelSelector get the manager's.
topologySpreadConstraints: []

# Namespaces to work in, all when empty. With some, the manager has Roles in these and no ClusterRole but for review; they have to be there.
namespaces: []

credentials:
  # Whose Secrets the manager reads. Granted: of namespaces whose admin binds delegation-operator-secret-reader-role. All: of all that it works in, whose changes it then sees at once.
  secrets: Granted
  # For whose ServiceAccounts it requests tokens. Granted: of namespaces whose admin binds delegation-operator-serviceaccount-token-role; with namespaces and without metrics the manager also needs a ClusterRoleBinding for create on tokenreviews.authentication.k8s.io. All: of all that it works in, which makes it as mighty as the mightiest of them.
  serviceAccountTokens: Granted

egress:
  # CIDRs, IP addresses and host names that agents may be at, though denied by default or below. The most specific entry decides.
  allow: []
  # The same, for where agents may not be.
  deny: []

ui:
  # Runs the web page at port 8080 of a Service, for people without kubectl. Put an OIDC proxy in front of it.
  enabled: false
  # The image that docker build --target ui made, with its tag or digest.
  image: delegation-ui:latest
  # The address at which people open the page, such as https://agents.example.com. Notifications link to it.
  url: ""
  # Namespaces that the page offers to the users who may read them; the value of namespaces if empty. Users can type other names.
  namespaces: []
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
  # Serves metrics over HTTPS at port 8443 of a Service, to who has the ClusterRole delegation-operator-metrics-reader.
  enabled: false
  # Secret with tls.crt and tls.key; a certificate that nobody signed when empty.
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
  # TLS as a ServiceMonitor has it. The default takes the certificate that nobody signed; with metrics.certSecret give the CA.
  tlsConfig:
    insecureSkipVerify: true

notifier:
  # Runs the notifier, which sends a notification for each question, Unknown and failure. See docs/notifications.md.
  enabled: false
  # The image that docker build --target notifier made, with its tag or digest.
  image: notifier:latest
  # Secret in the release's namespace. Services refer to its keys as $key.
  secret: ""
  # Options of each service, by TYPE or TYPE.NAME, such as slack or webhook.audit.
  services: {}
  # Who is notified. Each entry has recipients, and may be limited to triggers and namespaces.
  subscriptions: []
  # Templates that replace the default ones, by the key of their service.
  templates: {}
  # Requests and limits of the notifier.
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 512Mi

networkPolicy:
  # Says who may connect to the manager and where it may connect to. It has an effect where the cluster's network enforces it.
  enabled: false
  # Labels of the namespaces that metrics are read from.
  metricsFrom:
    metrics: enabled
  # Labels of the namespaces that pushes come from, those of the Ingress or Gateway.
  pushFrom:
    kubernetes.io/metadata.name: gateways
  # Rules for where agents are, as a NetworkPolicy has them; when empty, anywhere in the cluster but its own namespace and kube-system.
  egress: []

approverPolicy:
  # Keeps answers to agents' questions to who has the verb approve on delegations, as config/policy does.
  enabled: false

authorPolicy:
  # Accepts as spec.author only the requesting user. Without it anybody can write any name. The release with sharedRoles.create installs it for the whole cluster.
  enabled: true
  # Group whose members may write any author, to restore backups. For Velero: system:serviceaccounts:velero.
  restoreGroup: a2a.delegation.dev:restorers

sharedRoles:
  # Makes what a cluster has once: the author policy, the ClusterRoles for people, for metrics, and those that admins bind for credentials. Switch it off in all releases but one.
  create: true
  # Makes the roles for people part of the cluster's view, edit and admin.
  aggregate: true

crds:
  # Installs and upgrades the CRDs.
  install: true
  # Leaves the CRDs, and so all Delegations, when the release is uninstalled. Needed where crds.install is false: an upgrade would delete those that were installed without it.
  keep: true

serviceAccount:
  # Annotations of the manager's ServiceAccount.
  annotations: {}

# More flags of the manager; bin/manager --help lists them.
extraArgs: []

# Environment variables, as a container has them.
env: []

# Requests and limits.
resources:
  requests:
    cpu: 10m
    memory: 64Mi
  limits:
    memory: 512Mi

# Annotations of the pods.
podAnnotations: {}

# Labels of the pods, besides the chart's.
podLabels: {}

# As a pod has it.
priorityClassName: ""

# As a pod has it.
nodeSelector: {}

# As a pod has them.
tolerations: []

# As a pod has it.
affinity: {}
