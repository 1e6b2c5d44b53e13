# Routes push notifications through a Gateway that terminates TLS.
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: delegation-operator-push
  namespace: delegation-operator-system
spec:
  parentRefs:
  - name: public
    namespace: gateways
  hostnames:
  - push.example.com
  rules:
  - matches:
    - path:
        type: PathPrefix
        value: /a2a
      method: POST
    backendRefs:
    - name: delegation-operator-push
      port: 8444
