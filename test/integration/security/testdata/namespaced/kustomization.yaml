# The manager for the namespace books only.
resources:
- namespaces.yaml
- manifests.yaml
