# Serves the manager's metrics over HTTPS at port 8443 of a Service. Clients need the ClusterRole
# delegation-operator-metrics-reader. Add it to an overlay:
#
#   components: [../metrics]
#
# The certificate is self-signed unless --metrics-cert-dir is set.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- service.yaml
patches:
- path: manager_metrics_patch.yaml
  target:
    kind: Deployment
    labelSelector: control-plane=controller-manager
