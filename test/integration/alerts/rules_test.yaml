# In the format of promtool test rules. A count is where a series stands, minute by minute.
rule_files: [rules.yaml]
evaluation_interval: 1m
tests:
- name: a wrong token fires one alert after 15 minutes, even if two replicas report it
  interval: 1m
  input_series:
  - series: a2a_delegation_needs_attention{agent_namespace="books",agent="finance",namespace="team",reason="AuthenticationFailed",pod="a"}
    values: 2x30
  - series: a2a_delegation_needs_attention{agent_namespace="books",agent="finance",namespace="team",reason="AuthenticationFailed",pod="b"}
    values: 2x30
  alert_rule_test:
  - {alertname: DelegationNeedsAttention, eval_time: 14m, exp_alerts: []}
  - alertname: DelegationNeedsAttention
    eval_time: 16m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, reason: AuthenticationFailed, severity: warning}
- name: an unknown outcome that a lookup resolves within 15 minutes fires no alert
  interval: 1m
  input_series:
  - series: a2a_delegation_needs_attention{agent_namespace="books",agent="finance",namespace="team",reason="OutcomeUnknown"}
    values: 1x10 _x20
  alert_rule_test:
  - {alertname: DelegationNeedsAttention, eval_time: 20m, exp_alerts: []}
- name: only an agent that is not ready for 10 minutes fires an alert
  interval: 1m
  input_series:
  - series: a2a_delegation_agent_ready{namespace="books",agent="finance"}
    values: 0x20
  - series: a2a_delegation_agent_ready{namespace="books",agent="audit"}
    values: 1x20
  alert_rule_test:
  - {alertname: RemoteAgentNotReady, eval_time: 9m, exp_alerts: []}
  - alertname: RemoteAgentNotReady
    eval_time: 11m
    exp_alerts:
    - exp_labels: {namespace: books, agent: finance, severity: warning}
- name: a message from minute 0 with a deadline at minute 80 is first stuck, then near its deadline
  interval: 1m
  input_series:
  - series: a2a_delegation_oldest_undelivered_timestamp_seconds{agent_namespace="books",agent="finance",namespace="team"}
    values: 0x60
  - series: a2a_delegation_next_deadline_timestamp_seconds{agent_namespace="books",agent="finance",namespace="team"}
    values: 4800x60
  alert_rule_test:
  - {alertname: DeliveryStuck, eval_time: 15m, exp_alerts: []}
  - alertname: DeliveryStuck
    eval_time: 22m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, severity: warning}
  - {alertname: DeliveryDeadlineNear, eval_time: 20m, exp_alerts: []}
  - alertname: DeliveryDeadlineNear
    eval_time: 27m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, severity: warning}
- name: only a certificate that expires within a week fires an alert
  interval: 1m
  input_series:
  - series: a2a_delegation_client_certificate_expiry_timestamp_seconds{namespace="books",agent="finance"}
    values: 601200x90
  - series: a2a_delegation_client_certificate_expiry_timestamp_seconds{namespace="books",agent="audit"}
    values: 31536000x90
  alert_rule_test:
  - {alertname: ClientCertificateExpires, eval_time: 30m, exp_alerts: []}
  - alertname: ClientCertificateExpires
    eval_time: 70m
    exp_alerts:
    - exp_labels: {namespace: books, agent: finance, severity: warning}
- name: a single increment of a counter fires its alert
  interval: 1m
  input_series:
  - series: a2a_delegation_duplicate_tasks_total{namespace="books",agent="finance"}
    values: _x6 1x90
  - series: a2a_delegation_digest_mismatches_total{agent_namespace="books",agent="finance",namespace="team"}
    values: _x6 1x90
  - series: a2a_dedup_sends_total{namespace="agents",job="proxy",result="mismatch"}
    values: 0x5 1x90
  - series: a2a_dedup_sends_total{namespace="agents",job="proxy",result="outcome_unknown"}
    values: 0x5 1x90
  - series: a2a_dedup_sends_total{namespace="agents",job="proxy",result="replay"}
    values: 0+1x90
  alert_rule_test:
  - {alertname: DuplicateTasks, eval_time: 4m, exp_alerts: []}
  - alertname: DuplicateTasks
    eval_time: 10m
    exp_alerts:
    - exp_labels: {namespace: books, agent: finance, severity: warning}
  - {alertname: DuplicateTasks, eval_time: 80m, exp_alerts: []}
  - {alertname: DigestMismatch, eval_time: 4m, exp_alerts: []}
  - alertname: DigestMismatch
    eval_time: 10m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, severity: warning}
  - {alertname: ProxyDigestMismatch, eval_time: 4m, exp_alerts: []}
  - alertname: ProxyDigestMismatch
    eval_time: 10m
    exp_alerts:
    - exp_labels: {namespace: agents, job: proxy, severity: warning}
  - {alertname: ProxyOutcomeUnknown, eval_time: 4m, exp_alerts: []}
  - alertname: ProxyOutcomeUnknown
    eval_time: 10m
    exp_alerts:
    - exp_labels: {namespace: agents, job: proxy, severity: warning}
- name: only a store that keeps failing fires an alert
  interval: 1m
  input_series:
  - series: a2a_dedup_sends_total{namespace="agents",job="proxy",result="store_failed"}
    values: 0+6x30
  - series: a2a_dedup_sends_total{namespace="agents",job="other",result="store_failed"}
    values: 7x30
  alert_rule_test:
  - {alertname: ProxyStoreFails, eval_time: 3m, exp_alerts: []}
  - alertname: ProxyStoreFails
    eval_time: 12m
    exp_alerts:
    - exp_labels: {namespace: agents, job: proxy, severity: critical}
- name: only more than 100 queued calls fire an alert
  interval: 1m
  input_series:
  - series: a2a_delegation_calls_queued{namespace="books",agent="finance"}
    values: 101x30
  - series: a2a_delegation_calls_queued{namespace="books",agent="audit"}
    values: 100x30
  alert_rule_test:
  - {alertname: CallsQueued, eval_time: 10m, exp_alerts: []}
  - alertname: CallsQueued
    eval_time: 20m
    exp_alerts:
    - exp_labels: {namespace: books, agent: finance, severity: info}
- name: the results of two agents add up in one namespace, and then expire
  interval: 1m
  input_series:
  - series: a2a_delegation_stored_result_bytes{agent_namespace="books",agent="finance",namespace="team"}
    values: 150000000x20 0x10
  - series: a2a_delegation_stored_result_bytes{agent_namespace="books",agent="audit",namespace="team"}
    values: 150000000x30
  - series: a2a_delegation_stored_result_bytes{agent_namespace="books",agent="audit",namespace="books"}
    values: 150000000x30
  alert_rule_test:
  - {alertname: ResultsFillEtcd, eval_time: 10m, exp_alerts: []}
  - alertname: ResultsFillEtcd
    eval_time: 20m
    exp_alerts:
    - exp_labels: {namespace: team, severity: warning}
  - {alertname: ResultsFillEtcd, eval_time: 25m, exp_alerts: []}
- name: Delegations pile up in two namespaces of one manager, and are then deleted
  interval: 1m
  input_series:
  - series: a2a_delegation_delegations{job="first",namespace="books",phase="Completed"}
    values: 30000x20 0x10
  - series: a2a_delegation_replies{job="first",namespace="travel"}
    values: 30000x30
  - series: a2a_delegation_delegations{job="second",namespace="legal",phase="Completed"}
    values: 30000x30
  alert_rule_test:
  - {alertname: DelegationsPileUp, eval_time: 10m, exp_alerts: []}
  - alertname: DelegationsPileUp
    eval_time: 20m
    exp_alerts:
    - exp_labels: {job: first, severity: warning}
  - {alertname: DelegationsPileUp, eval_time: 25m, exp_alerts: []}
- name: a manager that disappears fires an alert
  interval: 1m
  input_series:
  - series: controller_runtime_max_concurrent_reconciles{controller="delegation"}
    values: 1000x5 _x30
  alert_rule_test:
  - {alertname: OperatorDown, eval_time: 5m, exp_alerts: []}
  - alertname: OperatorDown
    eval_time: 20m
    exp_alerts:
    - exp_labels: {controller: delegation, severity: critical}
- name: a question fires an alert after four hours, until the reply
  interval: 1m
  input_series:
  - series: a2a_delegation_oldest_question_timestamp_seconds{agent_namespace="books",agent="finance",namespace="team"}
    values: 0x300 stale
  alert_rule_test:
  - {alertname: QuestionUnanswered, eval_time: 239m, exp_alerts: []}
  - alertname: QuestionUnanswered
    eval_time: 241m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, severity: warning}
  - {alertname: QuestionUnanswered, eval_time: 302m, exp_alerts: []}
- name: each failed job fires an alert, and other Delegations fire none
  interval: 1m
  input_series:
  - series: a2a_delegation_finished_total{agent_namespace="books",agent="finance",namespace="team",class="Failed",phase="Failed"}
    values: _x10 1x90 2x90
  - series: a2a_delegation_finished_total{agent_namespace="books",agent="finance",namespace="team",class="Ready",phase="Completed"}
    values: 1+1x190
  - series: a2a_delegation_finished_total{agent_namespace="books",agent="finance",namespace="team",class="Ready",phase="Canceled"}
    values: 1+1x190
  alert_rule_test:
  - {alertname: DelegationFailed, eval_time: 9m, exp_alerts: []}
  - alertname: DelegationFailed
    eval_time: 10m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, severity: warning}
  - alertname: DelegationFailed
    eval_time: 60m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, severity: warning}
  - {alertname: DelegationFailed, eval_time: 80m, exp_alerts: []}
  - alertname: DelegationFailed
    eval_time: 105m
    exp_alerts:
    - exp_labels: {agent_namespace: books, agent: finance, namespace: team, severity: warning}
  - {alertname: DelegationFailed, eval_time: 180m, exp_alerts: []}
- name: a stalled schedule fires an alert until it recovers
  interval: 1m
  input_series:
  - series: a2a_delegation_schedule_stalled{namespace="team",schedule="nightly"}
    values: 0x9 1x20 0x10
  alert_rule_test:
  - {alertname: ScheduleStalled, eval_time: 24m, exp_alerts: []}
  - alertname: ScheduleStalled
    eval_time: 26m
    exp_alerts:
    - exp_labels: {namespace: team, schedule: nightly, severity: warning}
  - {alertname: ScheduleStalled, eval_time: 35m, exp_alerts: []}
