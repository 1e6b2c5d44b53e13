# Argo CD health checks and actions for Delegations and DelegationSchedules. This file is a patch.
# Don't use kubectl apply, which can remove your other settings from the ConfigMap. Run:
#
#   kubectl patch configmap argocd-cm -n argocd --patch-file examples/gitops/argocd/argocd-cm.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  namespace: argocd
  labels:
    app.kubernetes.io/part-of: argocd
data:
  # The conditions decide the health. Degraded: has failed, or needs a user.
  # Suspended: waits for a reply or for its start time, or is suspended.
  resource.customizations.health.a2a.delegation.dev_Delegation: &health |
    if obj.status == nil or obj.status.conditions == nil or obj.status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "The operator hasn't seen this version yet" }
    end
    local isTrue, message = {}, ""
    for _, condition in ipairs(obj.status.conditions) do
      isTrue[condition.type] = condition.status == "True"
      if condition.type == "Ready" then
        message = condition.reason .. ": " .. condition.message
      end
    end
    if isTrue["Stalled"] then
      return { status = "Degraded", message = message }
    elseif isTrue["Reconciling"] or isTrue["Ready"] == nil then
      return { status = "Progressing", message = message }
    elseif isTrue["Ready"] and not (obj.kind == "DelegationSchedule" and obj.spec.suspend) then
      return { status = "Healthy", message = message }
    end
    if obj.status.question ~= nil then
      message = message .. "\n" .. obj.status.question
    end
    return { status = "Suspended", message = message }
  # A RemoteAgent has no health check, so that an agent that is down blocks no sync wave. Its jobs show the problem.
  # A schedule's health doesn't include that of its runs.
  resource.customizations.health.a2a.delegation.dev_DelegationSchedule: *health
  # Adopt isn't an action, because it needs the task's id. Use kubectl delegation resolve.
  resource.customizations.actions.a2a.delegation.dev_Delegation: |
    discovery.lua: |
      local status = obj.status or {}
      local finished, unknown = status.completionTime ~= nil, status.phase == "Unknown"
      local delivery = (status.delivery or {}).state
      local stuck, declined, mayBeOld = false, false, false
      for _, condition in ipairs(status.conditions or {}) do
        stuck = stuck or (condition.type == "Stalled" and condition.status == "True")
          or condition.reason == "CancelRefused" or condition.reason == "ResultsNotStored"
        declined = declined or condition.reason == "ApprovalRejected"
        mayBeOld = mayBeOld or condition.reason == "EarlierDeliveryUnknown"
      end
      local mayHaveArrived = delivery == "InDoubt" or delivery == "Accepted"
      local canEnd = not finished and stuck and mayHaveArrived
      local lacksResult = status.phase == "Completed" and stuck
      local mayBeDone = (status.phase == "Failed" or lacksResult) and obj.spec.continues == nil and mayHaveArrived and not declined
      local actions = {}
      actions["cancel"] = { ["disabled"] = finished or unknown or obj.spec.cancel == true }
      actions["resume"] = { ["disabled"] = finished or obj.spec.suspend ~= true }
      actions["resend"] = { ["disabled"] = not unknown }
      actions["done"] = { ["disabled"] = not (canEnd or mayBeDone or (mayBeOld and obj.spec.continues == nil)) }
      actions["abandon"] = { ["disabled"] = not canEnd }
      return actions
    definitions:
    - name: cancel
      action.lua: |
        obj.spec.cancel = true
        return obj
    - name: resume
      action.lua: |
        obj.spec.suspend = false
        return obj
    # A resolution's author must be the account with which Argo CD runs actions. Change it if yours differs.
    # resend may create a second task. The number limits the decision to the current attempt.
    - name: resend
      action.lua: |
        obj.spec.resolution = { action = "Resend", attempt = obj.status.attempts }
        obj.spec.resolution.author = "system:serviceaccount:argocd:argocd-server"
        return obj
    # These two end the Delegation as Completed or as Failed. Neither cancels a running task.
    - name: done
      action.lua: |
        obj.spec.resolution = { action = "Done", attempt = obj.status.attempts, taskId = obj.status.taskId }
        obj.spec.resolution.author = "system:serviceaccount:argocd:argocd-server"
        return obj
    - name: abandon
      action.lua: |
        obj.spec.resolution = { action = "Abandon", attempt = obj.status.attempts, taskId = obj.status.taskId }
        obj.spec.resolution.author = "system:serviceaccount:argocd:argocd-server"
        return obj
