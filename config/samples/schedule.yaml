# A reconciliation at 6:30 on the first of each month. Apply it separately:
#
#   kubectl apply -f config/samples/schedule.yaml
#
# Update the ConfigMap before each run. If it is missing, the run waits for it.
apiVersion: a2a.delegation.dev/v1alpha1
kind: DelegationSchedule
metadata:
  name: reconcile-monthly
  labels:
    example: month-end
spec:
  schedule: "30 6 1 * *"
  timeZone: Europe/Berlin
  # Don't reconcile two months concurrently.
  concurrencyPolicy: Forbid
  # Skip a run that is more than a day late.
  startingDeadlineSeconds: 86400
  template:
    metadata:
      labels:
        example: month-end
    spec:
      agentRef:
        name: finance
      message:
        parts:
        - text: Reconcile the last month
        - valueFrom:
            configMapKeyRef:
              name: last-month
              key: ledger.csv
          filename: ledger.csv
          mediaType: text/csv
        - valueFrom:
            configMapKeyRef:
              name: last-month
              key: bank.csv
          filename: bank.csv
          mediaType: text/csv
