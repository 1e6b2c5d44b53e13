# Receives push notifications over plain HTTP at port 8444 of a Service, behind an Ingress or Gateway that
# terminates TLS. Add to an overlay of config/default:
#
#   components: [../push]
#
# Also add a copy of samples/ingress.yaml or samples/httproute.yaml, and patch the manager's --push-url to
# its public URL. See docs/operate.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- service.yaml
patches:
- path: manager_push_patch.yaml
  target:
    kind: Deployment
    labelSelector: control-plane=controller-manager
