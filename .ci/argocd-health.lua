-- Runs the health checks of examples/kubernetes/argocd-health.yaml on statuses. `.ci/lint` calls it.
-- Argo CD has Lua 5.1 and withholds most of its library, so the checks get only `obj` and `ipairs` here.

-- The lines of the check for a kind.
local function source(kind)
  local lines, is_inside = {}, false
  for line in io.lines("examples/kubernetes/argocd-health.yaml") do
    if line:match("^ ? ?%S") then
      is_inside = line == "  resource.customizations.health.driftkv.io_" .. kind .. ": |"
    elseif is_inside then
      lines[#lines + 1] = line
    end
  end
  assert(#lines > 0, "there is no check for " .. kind)
  return table.concat(lines, "\n")
end

local function health(kind, status)
  local globals = {obj = {metadata = {generation = 2}, status = status}, ipairs = ipairs}
  if setfenv then return setfenv(assert(loadstring(source(kind), kind)), globals)() end
  return assert(load(source(kind), kind, "t", globals))()
end

-- The status of a KVCluster. Each condition has its type as its message.
local function cluster(ready, reason, progressing, degraded, generation)
  local conditions = {}
  for _, it in ipairs({{"Progressing", progressing}, {"Degraded", degraded}, {"Ready", ready, reason}}) do
    conditions[#conditions + 1] =
      {type = it[1], status = it[2], reason = it[3] or "Other", message = it[1], observedGeneration = generation or 2}
  end
  return {conditions = conditions}
end

local unseen_spec, unseen_backup = "The operator has not seen this spec yet.", "The operator has not seen this backup yet."
-- Each case has a kind, a status, and the health and the message that are expected.
local cases = {
  {"KVCluster", nil, "Progressing", unseen_spec},
  {"KVCluster", {}, "Progressing", unseen_spec},
  {"KVCluster", cluster("True", "QuorumServing", "False", "False", 1), "Progressing", unseen_spec},
  {"KVCluster", cluster("False", "NodeStuck", "False", "True", 1), "Progressing", unseen_spec},
  {"KVCluster", cluster("False", "Asleep", "False", "False", 1), "Progressing", unseen_spec},
  {"KVCluster", cluster("True", "QuorumServing", "False", "False"), "Healthy", "Ready"},
  {"KVCluster", cluster("False", "Creating", "True", "False"), "Progressing", "Ready"},
  {"KVCluster", cluster("False", "RollingUpdate", "True", "False"), "Progressing", "Ready"},
  {"KVCluster", cluster("False", "NodeStuck", "True", "True"), "Degraded", "Ready"},
  {"KVCluster", cluster("False", "InvalidSpec", "False", "True"), "Degraded", "Ready"},
  {"KVCluster", cluster("False", "QuorumLost", "False", "False"), "Degraded", "Ready"},
  {"KVCluster", cluster("True", "Paused", "False", "False"), "Suspended", "Ready"},
  {"KVCluster", cluster("False", "Paused", "False", "False"), "Suspended", "Ready"},
  {"KVCluster", cluster("True", "Asleep", "False", "False"), "Healthy", "Ready"},
  {"KVCluster", cluster("False", "Asleep", "True", "False"), "Progressing", "Ready"},
  {"KVBackup", nil, "Progressing", unseen_backup},
  {"KVBackup", {}, "Progressing", unseen_backup},
  {"KVBackup", {phase = "Pending", message = "why"}, "Progressing", "why"},
  {"KVBackup", {phase = "Running", message = "why"}, "Progressing", "why"},
  {"KVBackup", {phase = "Completed"}, "Healthy", nil},
  {"KVBackup", {phase = "Failed", message = "why"}, "Degraded", "why"},
  {"KVBackup", {phase = "OfALaterRelease", message = "why"}, "Unknown", "why"},
}

for number, case in ipairs(cases) do
  local got = health(case[1], case[2])
  local words = "case %d: expected %s (%s), but got %s (%s)"
  assert(got.status == case[3] and got.message == case[4],
    words:format(number, case[3], tostring(case[4]), tostring(got.status), tostring(got.message)))
end
print("The health checks for Argo CD are right in " .. #cases .. " cases.")
