apiVersion: a2a.delegation.dev/v1alpha1
kind: RemoteAgent
metadata:
  name: investigator
spec:
  cardURL: http://investigator.agents.svc
  delivery:
    # During an alert storm, additional jobs are Queued.
    maxActiveTasks: 2
