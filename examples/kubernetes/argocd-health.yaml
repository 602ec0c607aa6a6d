# Tells Argo CD whether a KVCluster or a KVBackup is healthy. This is a patch for its settings:
#   kubectl -n argocd patch configmap argocd-cm --type=merge --patch-file examples/kubernetes/argocd-health.yaml
# If Helm installs your Argo CD, put the two entries into the value `configs.cm` instead.
data:
  resource.customizations.health.driftkv.io_KVCluster: |
    -- Conditions that describe an older spec do not count.
    local conditions = {}
    for _, condition in ipairs(obj.status and obj.status.conditions or {}) do
      if condition.observedGeneration == obj.metadata.generation then
        conditions[condition.type] = condition
      end
    end
    local function holds(kind)
      return conditions[kind] ~= nil and conditions[kind].status == "True"
    end

    local ready = conditions.Ready
    if ready == nil then
      return {status = "Progressing", message = "The operator has not seen this spec yet."}
    end
    local status = "Degraded"
    if ready.reason == "Paused" then
      status = "Suspended"
    elseif holds("Ready") then
      status = "Healthy"
    elseif holds("Progressing") and not holds("Degraded") then
      status = "Progressing"
    end
    return {status = status, message = ready.message}
  resource.customizations.health.driftkv.io_KVBackup: |
    if obj.status == nil or obj.status.phase == nil then
      return {status = "Progressing", message = "The operator has not seen this backup yet."}
    end
    local statuses = {Pending = "Progressing", Running = "Progressing", Completed = "Healthy", Failed = "Degraded"}
    return {status = statuses[obj.status.phase] or "Unknown", message = obj.status.message}
