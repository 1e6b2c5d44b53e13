# An audit policy for kube-apiserver. It records who created, changed, canceled and deleted the operator's objects.
# It isn't an object of the cluster: pass it with --audit-policy-file, or put its rules before those of your own policy.
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
# The manager patches the journal several times for each message. Adjust its name if your release has another.
- level: None
  users: [system:serviceaccount:delegation-operator-system:delegation-operator-controller-manager]
  verbs: [patch]
  resources:
  - group: a2a.delegation.dev
    resources: [delegations]
# The request shows what was changed, and the response shows the object. So the log contains each message as it is
# written in the spec, without the content of a valueFrom.
- level: RequestResponse
  verbs: [create, update, patch, delete, deletecollection]
  resources:
  - group: a2a.delegation.dev
    resources: [delegationreceipts, delegations, delegationschedules, remoteagents]
