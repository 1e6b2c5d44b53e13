apiVersion: v1
kind: Service
metadata:
  name: delegation-operator-push
  namespace: delegation-operator-system
  labels:
    control-plane: controller-manager
spec:
  # Every replica receives push notifications, not only the leader.
  selector:
    control-plane: controller-manager
    app.kubernetes.io/name: delegation-operator
  ports:
  - name: push
    port: 8444
    targetPort: push
    protocol: TCP
