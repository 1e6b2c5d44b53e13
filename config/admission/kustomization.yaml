# The admission policies that every installation needs. One set serves all managers of a cluster.
resources:
- policies.yaml
