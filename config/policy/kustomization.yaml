# Optional: only approvers may reply to agents' questions.
#
#   kubectl apply -k config/policy
resources:
- continuations.yaml
