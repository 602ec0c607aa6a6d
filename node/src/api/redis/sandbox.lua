-- Makes the world of one script, and returns the function that runs it.
-- A script gets nothing that catches errors, loads code, or loops in C for as long as an argument says.
local call, sha1hex = ...
local error, select, type, find, rep, insert, remove, unpack =
  error, select, type, string.find, string.rep, table.insert, table.remove, unpack

-- Ends the script at one of our limits. Unlike other errors, these take back what it has written.
local has_met_limit = false
local function exceed(why, level)
  has_met_limit = true
  error(why, level + 1)
end

-- Returns a count or an index if it is small. A table with gaps can have a length of billions.
local function small(number)
  local value = tonumber(number)
  if value and not (value > -1e5 and value < 1e5) then
    exceed("a count or an index of 100,000 or more is beyond the limit of driftkv", 3)
  end
  return number
end

local function missing(_, name)
  exceed("the global '" .. tostring(name) .. "' does not exist in the scripts of driftkv", 2)
end

local function read_only(_, name)
  exceed("the scripts of driftkv cannot set the global '" .. tostring(name) .. "'; declare it as local", 2)
end

local function refused(name)
  return function() exceed(name .. " is beyond the limit of driftkv", 2) end
end

-- Strings find their methods in this very table.
for _, name in ipairs({ "dump", "find", "gfind", "gmatch", "gsub", "match" }) do
  string[name] = refused("string." .. name)
end
function string.rep(text, count)
  return text == "" and "" or rep(text, count)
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
  select = select, tonumber = tonumber, tostring = tostring, type = type,
  unpack = function(list, first, last) return unpack(list, small(first or 1), small(last or #list)) end,
  table = {
    concat = table.concat,
    foreach = refused("table.foreach"),
    foreachi = refused("table.foreachi"),
    getn = table.getn,
    maxn = refused("table.maxn"),
    sort = refused("table.sort"),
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
  local is_done, result = pcall(script)
  return is_done, result, has_met_limit
end
