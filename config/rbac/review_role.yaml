# Reviews authenticate and authorize clients of the metrics. A TokenReview also ensures that no agent
# receives a token that the API server would accept.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: review-role
rules:
- apiGroups:
  - authentication.k8s.io
  resources:
  - tokenreviews
  verbs:
  - create
- apiGroups:
  - authorization.k8s.io
  resources:
  - subjectaccessreviews
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: review-rolebinding
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: review-role
subjects:
- kind: ServiceAccount
  name: controller-manager
  namespace: system
