apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: alerts
resources:
- rbac.yaml
- receiver.yaml
- remoteagent.yaml
configMapGenerator:
- name: alert-receiver
  files: [handle-alerts.sh, hooks.yaml]
  options:
    annotations:
      # Flux's postBuild would take the script's variables for its own.
      kustomize.toolkit.fluxcd.io/substitute: disabled
images:
- name: alert-receiver
  newName: registry.example.com/alert-receiver
  newTag: v1
