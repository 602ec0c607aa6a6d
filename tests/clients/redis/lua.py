"""The scripts of the random sequences. Each gets one key, a value, a number and a TTL in ms."""

SCRIPTS = [
    # What limiters and locks do.
    """local n = redis.call('INCRBY', KEYS[1], ARGV[2])
    if redis.call('PTTL', KEYS[1]) < 0 then redis.call('PEXPIRE', KEYS[1], ARGV[3]) end
    return n""",
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
    "return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[3])",
    "return {redis.call('MSETNX', KEYS[1], ARGV[1]), redis.call('MGET', unpack(KEYS))}",
    "return redis.call('GETRANGE', KEYS[1], 0, 2) == string.sub(ARGV[1], 1, 3)",
    # A script that fails keeps what it has written.
    "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('INCR', KEYS[1])",
    "redis.call('SADD', KEYS[1], ARGV[1]) error('no')",
    "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('DEL', KEYS[1])",
    "return redis.pcall('HINCRBY', KEYS[1], 'n', ARGV[2])",
    "local reply = redis.pcall('GET', KEYS[1]) return {type(reply), reply}",
    # Replies become values of Lua, and these become replies.
    "redis.call('HSET', KEYS[1], 'f', 2.5, 'g', 10) return #redis.call('HGETALL', KEYS[1])",
    "return {redis.call('HMGET', KEYS[1], 'f', 'g'), redis.call('TYPE', KEYS[1]).ok}",
    "return {#redis.call('SMEMBERS', KEYS[1]), redis.call('SISMEMBER', KEYS[1], ARGV[1])}",
    "return {1, 2.9, -2.9, 'x', true, false, {ARGV[1], {}}, nil, 'unseen'}",
    "return {#KEYS, #ARGV, tostring(tonumber(ARGV[2])), table.concat(ARGV, ','), math.max(1, 2)}",
    "return {redis.status_reply('FINE'), redis.error_reply('MINE broke'), redis.sha1hex(ARGV[1])}",
    "return redis.error_reply('-MINE broke')",
    "redis.call('HSET', KEYS[1], 'f', 1e21, 'g', 1e-7, 'n', -(#KEYS - 1))",
    "return",
    # Mistakes.
    "return redis.call('GET')",
    "return redis.call('SET', KEYS[1], {})",
]
