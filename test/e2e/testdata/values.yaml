# Everything of the chart that runs in a pod, with the default resources.
image:
  repository: ${REPOSITORY}/manager
  tag: "${TAG}"
push:
  enabled: true
  url: http://delegation-operator-push.${SYSTEM}.svc:8444
ui:
  enabled: true
  image: ${REPOSITORY}/ui:${TAG}
notifier:
  enabled: true
  image: ${REPOSITORY}/notifier:${TAG}
  services:
    webhook.audit: {url: "http://honest.${AGENTS}.svc/notifications"}
  subscriptions:
  - recipients: [audit]
    triggers: [on-question]
