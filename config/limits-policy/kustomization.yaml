resources:
- policy.yaml
configurations:
- kustomizeconfig.yaml
