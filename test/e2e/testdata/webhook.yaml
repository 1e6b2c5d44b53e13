# A webhook for the ConfigMaps of one namespace, whose Service doesn't exist.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: ${NAMESPACE}
webhooks:
- name: down.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  clientConfig:
    service: {namespace: "${NAMESPACE}", name: down}
  namespaceSelector:
    matchLabels: {kubernetes.io/metadata.name: "${NAMESPACE}"}
  rules:
  - {apiGroups: [""], apiVersions: [v1], resources: [configmaps], operations: [CREATE, UPDATE]}
