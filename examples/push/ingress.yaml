# Routes push notifications through an Ingress that terminates TLS.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: delegation-operator-push
  namespace: delegation-operator-system
spec:
  tls:
  - hosts:
    - push.example.com
    secretName: push-example-com-tls
  rules:
  - host: push.example.com
    http:
      paths:
      - path: /a2a
        pathType: Prefix
        backend:
          service:
            name: delegation-operator-push
            port:
              name: push
