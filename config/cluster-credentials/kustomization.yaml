# Lets the manager watch all Secrets and request tokens of all ServiceAccounts. That gives it the rights of
# every ServiceAccount in the cluster. Add it to an overlay of config/default:
#
#   components: [../cluster-credentials]
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- secrets.yaml
- tokens.yaml
