apiVersion: v2
name: delegation-operator
description: Delegate work to A2A agents, without losing it and without doing it twice
type: application
# The chart and the operator share one version.
version: 0.1.0
appVersion: 0.1.0
kubeVersion: ">=1.30.0-0"
home: https://github.com/delegation-dev/delegation-operator
sources:
- https://github.com/delegation-dev/delegation-operator
keywords: [a2a, agents, operator]
annotations:
  artifacthub.io/category: ai-machine-learning
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Seamless Upgrades
  artifacthub.io/links: |
    - name: support
      url: https://github.com/delegation-dev/delegation-operator/issues
    - name: changelog
      url: https://github.com/delegation-dev/delegation-operator/blob/main/CHANGELOG.md
  artifacthub.io/crds: |
    - kind: Delegation
      version: v1alpha1
      name: delegations.a2a.delegation.dev
      displayName: Delegation
      description: One message to an agent, with its task and results.
    - kind: RemoteAgent
      version: v1alpha1
      name: remoteagents.a2a.delegation.dev
      displayName: RemoteAgent
      description: An agent's address and credentials.
    - kind: DelegationSchedule
      version: v1alpha1
      name: delegationschedules.a2a.delegation.dev
      displayName: DelegationSchedule
      description: Creates Delegations on a cron schedule.
    - kind: DelegationReceipt
      version: v1alpha1
      name: delegationreceipts.a2a.delegation.dev
      displayName: DelegationReceipt
      description: Records that a deleted job has used a messageId.
