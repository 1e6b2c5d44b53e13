# The operator for some namespaces, with Roles only: no ClusterRole of the manager's
# is bound anywhere but in these. It serves the namespace books; for others copy
# books.yaml, and name them in --namespaces of the patch.
#
#   kubectl apply -k config/namespaced
#
# What needs a ClusterRoleBinding is left out: metrics, and tokens of ServiceAccounts
# (their review is cluster-wide). CRDs and the author policy are cluster-wide too; their
# installation takes rights that the manager does not have.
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
