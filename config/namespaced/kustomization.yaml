# The operator for the namespace books, without cluster-wide rights. For another namespace, copy books.yaml
# and add the name to --namespaces in the patch.
#
#   kubectl apply -k config/namespaced
#
# Metrics and ServiceAccount tokens are left out, because TokenReviews need a ClusterRoleBinding. Installing
# the CRDs and the admission policies still takes a cluster admin.
resources:
- ../default
- books.yaml
patches:
- path: manager_namespaces_patch.yaml
  target:
    kind: Deployment
    name: delegation-operator-controller-manager
- patch: |-
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata:
      name: delegation-operator-manager-rolebinding
- patch: |-
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata:
      name: delegation-operator-review-rolebinding
