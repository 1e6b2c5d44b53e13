# Argo CD health checks and actions for Delegations, RemoteAgents and DelegationSchedules:
#
#   kubectl patch configmap argocd-cm -n argocd --patch-file config/gitops/argocd/argocd-cm.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
  namespace: argocd
  labels:
    app.kubernetes.io/part-of: argocd
data:
  # Healthy: done. Suspended: waits for a reply, or is suspended. Degraded: needs a person.
  resource.customizations.health.a2a.delegation.dev_Delegation: |
    local health = { status = "Progressing", message = "Not seen by the operator yet" }
    if obj.status == nil or obj.status.conditions == nil then
      return health
    end
    if obj.status.observedGeneration ~= nil and obj.status.observedGeneration ~= obj.metadata.generation then
      health.message = "The operator has not seen the latest change yet"
      return health
    end
    local conditions = {}
    for _, condition in ipairs(obj.status.conditions) do
      conditions[condition.type] = condition
    end
    local ready = conditions["Ready"]
    if ready == nil then
      return health
    end
    health.message = ready.reason .. ": " .. ready.message
    local phase = obj.status.phase
    if conditions["Stalled"] ~= nil and conditions["Stalled"].status == "True" then
      health.status = "Degraded"
    elseif ready.status == "True" then
      health.status = "Healthy"
    elseif phase == "InputRequired" or phase == "AuthRequired" or (phase == "Pending" and ready.reason == "Suspended") then
      health.status = "Suspended"
    end
    return health
  resource.customizations.health.a2a.delegation.dev_RemoteAgent: |
    local health = { status = "Progressing", message = "Not seen by the operator yet" }
    if obj.status == nil or obj.status.conditions == nil then
      return health
    end
    if obj.status.observedGeneration ~= nil and obj.status.observedGeneration ~= obj.metadata.generation then
      health.message = "The operator has not seen the latest change yet"
      return health
    end
    for _, condition in ipairs(obj.status.conditions) do
      if condition.type == "Stalled" and condition.status == "True" then
        return { status = "Degraded", message = condition.reason .. ": " .. condition.message }
      end
      if condition.type == "Ready" then
        health.message = condition.reason .. ": " .. condition.message
        if condition.status == "True" then
          health.status = "Healthy"
        end
      end
    end
    return health
  # A schedule's health doesn't include that of its runs.
  resource.customizations.health.a2a.delegation.dev_DelegationSchedule: |
    local health = { status = "Progressing", message = "Not seen by the operator yet" }
    if obj.status == nil or obj.status.conditions == nil then
      return health
    end
    if obj.status.observedGeneration ~= nil and obj.status.observedGeneration ~= obj.metadata.generation then
      health.message = "The operator has not seen the latest change yet"
      return health
    end
    for _, condition in ipairs(obj.status.conditions) do
      if condition.type == "Stalled" and condition.status == "True" then
        return { status = "Degraded", message = condition.reason .. ": " .. condition.message }
      end
      if condition.type == "Ready" then
        health.message = condition.reason .. ": " .. condition.message
        if condition.status == "True" then
          health.status = "Healthy"
          if condition.reason == "Suspended" then
            health.status = "Suspended"
          end
        end
      end
    end
    return health
  # Adopt isn't an action, because it needs the task's id. Use the command in the condition.
  resource.customizations.actions.a2a.delegation.dev_Delegation: |
    discovery.lua: |
      local finished, unknown, attempted = false, false, false
      if obj.status ~= nil then
        unknown = obj.status.phase == "Unknown"
        attempted = obj.status.attempts ~= nil and obj.status.attempts > 0
        if obj.status.conditions ~= nil then
          for _, condition in ipairs(obj.status.conditions) do
            if condition.type == "Finished" and condition.status == "True" then
              finished = true
            end
          end
        end
      end
      local actions = {}
      actions["cancel"] = { ["disabled"] = finished or unknown or obj.spec.cancel == true }
      actions["resume"] = { ["disabled"] = finished or attempted or obj.spec.suspend ~= true }
      actions["resend"] = { ["disabled"] = finished or not unknown }
      actions["abandon"] = { ["disabled"] = finished or not unknown }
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
    # May create a second task. The number limits the decision to the current attempt.
    - name: resend
      action.lua: |
        obj.spec.resolution = { action = "Resend", attempt = obj.status.attempts }
        return obj
    - name: abandon
      action.lua: |
        obj.spec.resolution = { action = "Abandon" }
        return obj
