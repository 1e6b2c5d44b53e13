# A mistake: a reply to a finished task. The operator rejects it, and the condition says what to do.
#
#   digest=$(kubectl get delegation reconcile-2026-09 --output 'jsonpath={.status.questions[-1].digest}')
#   sed "s/DIGEST/$digest/" config/samples/mistakes/late-question-2026-09.yaml | kubectl apply -f -
apiVersion: a2a.delegation.dev/v1alpha1
kind: Delegation
metadata:
  name: late-question-2026-09
  labels:
    example: late
spec:
  agentRef:
    name: finance
  messageId: m-90
  continues:
    name: reconcile-2026-09
    digest: "DIGEST"
  message:
    parts:
    - text: And without the bank fees?
