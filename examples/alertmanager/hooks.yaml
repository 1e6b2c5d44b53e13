# The configuration of webhook, which expands it as a Go template.
- id: alerts
  http-methods: [POST]
  trigger-rule:
    match:
      type: value
      parameter: {source: header, name: Authorization}
      value: 'Bearer {{ getenv "TOKEN" }}'
  trigger-rule-mismatch-http-response-code: 401
  execute-command: ./handle-alerts.sh
  pass-file-to-command:
  - {source: entire-payload, envname: NOTIFICATION}
  # Without this, webhook acknowledges the notification before the jobs exist.
  include-command-output-in-response: true
