-- Makes the world of one script, and returns the function that runs it.
-- A script gets nothing that loads code, catches the end of a budget, or loops in C for as long as an argument says.
local call, sha1hex, open, null, no_memory = ...
local error, next, pcall, select, type, unpack = error, next, pcall, select, type, unpack
local find, rep, sub, insert, remove, sort = string.find, string.rep, string.sub, table.insert, table.remove, table.sort

-- Ends the script at one of our limits. Unlike other errors, these take back what it has written.
local has_met_limit = false
local function exceed(why, level)
  has_met_limit = true
  error(why, level + 1)
end

-- Raises again what a script must not catch. Rust raises userdata, and only when a budget is used up.
local function check_catchable(problem)
  if has_met_limit or problem == no_memory or (type(problem) == "userdata" and problem ~= null) then
    error(problem, 0)
  end
end

-- The `pcall` of Lua makes no room on its stack after many results, so it gets them in one table.
local function pack(...) return { count = select("#", ...), ... } end
local function packed(run, ...) return pack(run(...)) end
local _, place_of_packed = pcall(packed, error, "")

-- Returns true and the packed results, or false and an error that does not blame `packed`.
local function protected(...)
  local is_done, result = pcall(packed, ...)
  if type(result) == "string" and sub(result, 1, #place_of_packed) == place_of_packed then
    result = sub(result, #place_of_packed + 1)
  end
  return is_done, result
end

-- Returns the results of a protected call, in which `handle` replaces an error.
local function caught(handle, is_done, result)
  if is_done then return true, unpack(result, 1, result.count) end
  check_catchable(result)
  local is_handled, handled = protected(handle, result)
  if is_handled then return false, handled[1] end
  check_catchable(handled)
  return false, "error in error handling"
end

-- As in Valkey, `pcall` gives the error of a command as a string.
local function text_of(problem)
  return type(problem) == "table" and type(problem.err) == "string" and problem.err or problem
end

-- Returns a count or an index if it is small. A table with gaps can have a length of billions.
local function small(number)
  local value = tonumber(number)
  if value and not (value > -1e5 and value < 1e5) then
    exceed("a count or an index of 100,000 or more is beyond the limit of driftkv", 3)
  end
  return number
end

local function read_only(_, name)
  exceed("the scripts of driftkv cannot set the global '" .. tostring(name) .. "'; declare it as local", 2)
end

local function refused(name)
  return function() exceed(name .. " is beyond the limit of driftkv", 2) end
end

-- Opens a library that is written in Rust. Its errors name the line of the caller at `level`.
local function native(name, level)
  local library = open(name)
  for key, run in next, library do
    library[key] = function(...)
      local result, problem, is_limit = run({ ... }, select("#", ...))
      if problem then (is_limit and exceed or error)(problem, level) end
      return result
    end
  end
  return library
end

local function missing(world, name)
  if name ~= "bit" and name ~= "cjson" then
    exceed("the global '" .. tostring(name) .. "' does not exist in the scripts of driftkv", 2)
  end
  local library = native(name, 2)
  if name == "cjson" then
    library.null, library._NAME, library._VERSION = null, "cjson", "2.1.0"
    for _, setting in ipairs({
      "new", "decode_invalid_numbers", "decode_max_depth", "encode_invalid_numbers", "encode_keep_buffer",
      "encode_max_depth", "encode_number_precision", "encode_sparse_array",
    }) do
      library[setting] = refused("cjson." .. setting)
    end
  end
  world[name] = library
  return library
end

-- Strings find their methods in this very table.
for _, name in ipairs({ "dump", "gfind", "gmatch", "gsub", "match" }) do
  string[name] = refused("string." .. name)
end
function string.rep(text, count)
  return text == "" and "" or rep(text, count)
end
local search
function string.find(text, wanted, from, is_plain)
  search = search or native("string", 3).find
  local first = search(text, wanted, from, is_plain)
  if not first then return nil end
  return first, first + #(wanted .. "") - 1
end

local redis = {
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
  REDIS_VERSION = "7.2.0", REDIS_VERSION_NUM = 0x070200,
  log = function() end,
  debug = function() end,
  breakpoint = function() return false end,
  acl_check_cmd = refused("redis.acl_check_cmd"),
  set_repl = refused("redis.set_repl"),
  setresp = function(version)
    if tonumber(version) ~= 2 then exceed("RESP3 in a script is beyond the limit of driftkv", 2) end
  end,
  replicate_commands = function() return true end,
  sha1hex = function(text) return sha1hex((type(text) == "string" or type(text) == "number") and text or "") end,
  status_reply = function(text) return { ok = text .. "" } end,
  error_reply = function(text)
    local line = text:sub(text:sub(1, 1) == "-" and 2 or 1)
    return { err = find(line, " ", 1, true) and line or "ERR " .. line }
  end,
  pcall = function(...) return call({ ... }, select("#", ...)) end,
  call = function(...)
    local reply = call({ ... }, select("#", ...))
    if type(reply) == "table" and reply.err then error(reply) end
    return reply
  end,
}

math.randomseed = refused("math.randomseed")
local world = {
  redis = redis, server = redis, string = string, math = math,
  assert = assert, error = error, ipairs = ipairs, next = next, pairs = pairs, rawequal = rawequal, rawget = rawget,
  rawset = rawset, select = select, tonumber = tonumber, tostring = tostring, type = type,
  pcall = function(...) return caught(text_of, protected(...)) end,
  xpcall = function(run, handle) return caught(handle, protected(run)) end,
  unpack = function(list, first, last) return unpack(list, small(first or 1), small(last or #list)) end,
  table = {
    concat = table.concat,
    getn = table.getn,
    setn = table.setn,
    -- Each step of these four runs some Lua, so the budgets count it.
    foreach = function(list, visit) return table.foreach(list, function(key, value) return visit(key, value) end) end,
    foreachi = function(list, visit) return table.foreachi(list, function(key, value) return visit(key, value) end) end,
    sort = function(list, is_less)
      sort(list, is_less == nil and function(a, b) return a < b end or function(a, b) return is_less(a, b) end)
    end,
    maxn = function(list)
      local most = 0
      for key in next, list do
        if type(key) == "number" and key > most then most = key end
      end
      return most
    end,
    insert = function(list, ...)
      small(#list)
      if select("#", ...) > 1 then small((...)) end
      return insert(list, ...)
    end,
    remove = function(list, place) return remove(list, small(place or #list), small(#list)) end,
  },
}

return function(script, keys, arguments)
  world.KEYS, world.ARGV = keys, arguments
  setfenv(script, setmetatable({}, { __index = setmetatable(world, { __index = missing }), __newindex = read_only }))
  local is_done, result = protected(script)
  if is_done then result = result[1] end
  return is_done, result, has_met_limit
end
