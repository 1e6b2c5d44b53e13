# Merge the child routes and the delegation receiver into your Alertmanager configuration.
route:
  receiver: default
  routes:
  - receiver: delegation
    matchers: ['delegate="true"']
    group_by: [alertname]
    group_wait: 30s
    # Alertmanager reports a resolved alert after at most this time. Until then, its job can still be approved.
    group_interval: 5m
    repeat_interval: 4h
    continue: true
  # Your own routes go here. An alert that matched above reaches the default receiver only through this last route.
  - receiver: default
receivers:
- name: default
- name: delegation
  webhook_configs:
  - url: http://alert-receiver.alerts.svc:9000/hooks/alerts
    send_resolved: true
    http_config:
      authorization:
        credentials_file: /etc/alertmanager/secrets/alert-receiver/token
