# Values of a release that was made with the chart before this one: what was valid then has to be valid, and to mean the same.
image:
  repository: registry.example.com/delegation-operator
  tag: v0.0.9
replicas: 1
egress:
  allow: [127.0.0.0/8]
crds:
  install: true
  keep: true
resources:
  requests:
    cpu: 50m
    memory: 128Mi
  limits:
    memory: 512Mi
podAnnotations:
  example.com/team: books
