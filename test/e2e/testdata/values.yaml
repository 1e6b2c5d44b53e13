# Everything of the chart that runs in a pod, with the default resources.
image:
  repository: ${REPOSITORY}/manager
  tag: "${TAG}"
push:
  enabled: true
  url: http://delegation-operator-push.${SYSTEM}.svc:8444
ui:
  enabled: true
notifier:
  enabled: true
  services:
    webhook.audit: {url: "http://honest.${AGENTS}.svc/notifications"}
  subscriptions:
  - recipients: [audit]
    triggers: [on-question]
