# Two replicas with one leader, spread over nodes, and a PodDisruptionBudget. Add it to an overlay of
# config/default:
#
#   components: [../ha]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- poddisruptionbudget.yaml
patches:
- path: manager_ha_patch.yaml
  target:
    kind: Deployment
    labelSelector: control-plane=controller-manager
