# The chart has no Namespace, because helm install --create-namespace creates it.
apiVersion: v1
kind: Namespace
metadata:
  name: delegation-operator-system
  labels:
    control-plane: controller-manager
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
    pod-security.kubernetes.io/audit: restricted
