# The admission policies that every installation needs. One set serves all managers of a cluster.
resources:
- author.yaml
- configmaps.yaml
- limits.yaml
- sources.yaml
configurations:
- kustomizeconfig.yaml
