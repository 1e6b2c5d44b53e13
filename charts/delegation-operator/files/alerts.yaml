groups:
- name: delegation-operator
  rules:
  - alert: DelegationNeedsAttention
    expr: max by (namespace, agent_namespace, agent, reason) (a2a_delegation_needs_attention) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: '{{ $value }} Delegations in {{ $labels.namespace }} need intervention: {{ $labels.reason }}'
      description: They can't continue until a user acts. The Stalled condition gives the cause.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-delegationneedsattention
  - alert: ScheduleStalled
    expr: max by (namespace, schedule) (a2a_delegation_schedule_stalled) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: DelegationSchedule {{ $labels.namespace }}/{{ $labels.schedule }} has been stalled for 15 minutes
      description: Its runs don't start, or don't reach the agent. Its Stalled condition gives the cause.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-schedulestalled
  - alert: RemoteAgentNotReady
    expr: min by (namespace, agent) (a2a_delegation_agent_ready) == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      summary: RemoteAgent {{ $labels.namespace }}/{{ $labels.agent }} has not been ready for 10 minutes
      description: Jobs can't be sent to it. Its Ready condition gives the cause.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-remoteagentnotready
  - alert: DeliveryStuck
    expr: time() - min by (namespace, agent_namespace, agent) (a2a_delegation_oldest_undelivered_timestamp_seconds) > 900
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: A message from {{ $labels.namespace }} to agent {{ $labels.agent_namespace }}/{{ $labels.agent }} was not delivered in {{ $value | humanizeDuration }}
      description: The operator keeps trying. The Delegation isn't waiting for a user, for its start time or for another Delegation.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-deliverystuck
  - alert: DeliveryDeadlineNear
    expr: min by (namespace, agent_namespace, agent) (a2a_delegation_next_deadline_timestamp_seconds) - time() < 3600
    for: 5m
    labels:
      severity: warning
    annotations:
      summary: A message from {{ $labels.namespace }} to agent {{ $labels.agent_namespace }}/{{ $labels.agent }} is still undelivered and reaches its deadline within an hour
      description: At spec.deliveryDeadline or spec.notAfter it becomes Undelivered, or Unknown if the agent may have it.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-deliverydeadlinenear
  - alert: ClientCertificateExpires
    expr: min by (namespace, agent) (a2a_delegation_client_certificate_expiry_timestamp_seconds) - time() < 7 * 86400
    for: 1h
    labels:
      severity: warning
    annotations:
      summary: The client certificate of RemoteAgent {{ $labels.namespace }}/{{ $labels.agent }} expires in {{ $value | humanizeDuration }}
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-clientcertificateexpires
  - alert: QuestionUnanswered
    expr: time() - min by (namespace, agent_namespace, agent) (a2a_delegation_oldest_question_timestamp_seconds) > 4 * 3600
    labels:
      severity: warning
    annotations:
      summary: A question from agent {{ $labels.agent_namespace }}/{{ $labels.agent }} in {{ $labels.namespace }} has been open for {{ $value | humanizeDuration }}
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-questionunanswered
  # A counter's series begins at 1, which increase() misses. So the next three alerts also fire for a new series.
  - alert: DelegationFailed
    expr: |
      sum by (namespace, agent_namespace, agent) (
        a2a_delegation_finished_total{class="Failed"}
          unless last_over_time(a2a_delegation_finished_total[1d] offset 1h)
        or increase(a2a_delegation_finished_total{class="Failed"}[1h])
      ) > 0
    labels:
      severity: warning
    annotations:
      summary: A job in {{ $labels.namespace }} failed within the last hour
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-delegationfailed
  - alert: DuplicateTasks
    expr: |
      sum by (namespace, agent) (
        a2a_delegation_duplicate_tasks_total
          unless last_over_time(a2a_delegation_duplicate_tasks_total[1d] offset 1h)
        or increase(a2a_delegation_duplicate_tasks_total[1h])
      ) > 0
    labels:
      severity: warning
    annotations:
      summary: Agent {{ $labels.namespace }}/{{ $labels.agent }} created duplicate tasks although it is declared to deduplicate
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-duplicatetasks
  - alert: DigestMismatch
    expr: |
      sum by (namespace, agent_namespace, agent) (
        a2a_delegation_digest_mismatches_total
          unless last_over_time(a2a_delegation_digest_mismatches_total[1d] offset 1h)
        or increase(a2a_delegation_digest_mismatches_total[1h])
      ) > 0
    labels:
      severity: warning
    annotations:
      summary: Agent {{ $labels.agent_namespace }}/{{ $labels.agent }} has already received a messageId from {{ $labels.namespace }} with a different body
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-digestmismatch
  - alert: CallsQueued
    expr: sum by (namespace, agent) (a2a_delegation_calls_queued) > 100
    for: 15m
    labels:
      severity: info
    annotations:
      summary: '{{ $value }} calls to agent {{ $labels.namespace }}/{{ $labels.agent }} are waiting for capacity'
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-callsqueued
  - alert: ResultsFillEtcd
    # An eighth of etcd's default quota.
    expr: sum by (namespace) (a2a_delegation_stored_result_bytes) > 256 * 1024 * 1024
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: 'The results in namespace {{ $labels.namespace }} take {{ $value | humanize1024 }}B of etcd'
      description: A full etcd stops the whole cluster.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-resultsfilletcd
  - alert: DelegationsPileUp
    # Half of what a manager with the default 512 MiB holds. Raise it together with the manager's memory.
    expr: sum by (job) (a2a_delegation_delegations or a2a_delegation_replies) > 50000
    for: 15m
    labels:
      severity: warning
    annotations:
      summary: 'A manager keeps {{ $value | humanize }} Delegations, and with 512 MiB it runs out of memory at about 100,000'
      description: They fill etcd too. Set spec.ttlSecondsAfterFinished, delete finished Delegations, or give the manager more memory.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-delegationspileup
  - alert: OperatorDown
    expr: absent(controller_runtime_max_concurrent_reconciles{controller="delegation"})
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: No delegation operator manager is active, or none is being scraped
      description: No messages are sent. Tasks continue at the agents, and the next manager follows them.
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-operatordown
- name: dedup-proxy
  rules:
  - alert: ProxyDigestMismatch
    expr: sum by (namespace, job) (increase(a2a_dedup_sends_total{result="mismatch"}[1h])) > 0
    labels:
      severity: warning
    annotations:
      summary: 'The deduplicating proxy {{ $labels.namespace }}/{{ $labels.job }} received reused messageIds with different bodies'
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-proxydigestmismatch
  - alert: ProxyStoreFails
    expr: sum by (namespace, job) (rate(a2a_dedup_sends_total{result="store_failed"}[5m])) > 0
    for: 5m
    labels:
      severity: critical
    annotations:
      summary: 'The table of the deduplicating proxy {{ $labels.namespace }}/{{ $labels.job }} is unavailable, so no messages are forwarded'
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-proxystorefails
  - alert: ProxyOutcomeUnknown
    expr: sum by (namespace, job) (increase(a2a_dedup_sends_total{result="outcome_unknown"}[1h])) > 0
    labels:
      severity: warning
    annotations:
      summary: 'The deduplicating proxy {{ $labels.namespace }}/{{ $labels.job }} has messages with an unknown outcome'
      runbook_url: https://github.com/delegation-dev/delegation-operator/blob/main/docs/troubleshooting.md#alert-proxyoutcomeunknown
