"""The scripts of the random sequences."""

# Its arguments are a whole command.
RELAY = "return redis.call(unpack(ARGV))"

# Each gets one key, a value, a number, a TTL in ms and a score.
SCRIPTS = [
    # What limiters and locks do.
    """local n = redis.call('INCRBY', KEYS[1], ARGV[2])
    if redis.call('PTTL', KEYS[1]) < 0 then redis.call('PEXPIRE', KEYS[1], ARGV[3]) end
    return n""",
    "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0",
    "return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[3])",
    "return {redis.call('MSETNX', KEYS[1], ARGV[1]), redis.call('MGET', unpack(KEYS))}",
    "return redis.call('GETRANGE', KEYS[1], 0, 2) == string.sub(ARGV[1], 1, 3)",
    """redis.call('LPUSH', KEYS[1], ARGV[1], ARGV[2]) redis.call('LTRIM', KEYS[1], 0, 2)
    return {redis.call('LINDEX', KEYS[1], 2), redis.call('PEXPIRE', KEYS[1], ARGV[3])}""",
    """redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', '(' .. ARGV[4])
    redis.call('ZADD', KEYS[1], tonumber(ARGV[4]) or 'x', ARGV[1])
    return redis.call('ZREVRANGE', KEYS[1], 0, 0, 'WITHSCORES')""",
    # A key that becomes empty loses its type and its expiry at once.
    """while redis.call('RPOP', KEYS[1]) do end
    return {redis.call('TYPE', KEYS[1]), redis.call('ZADD', KEYS[1], ARGV[4], ARGV[1])}""",
    """local all = redis.call('ZPOPMAX', KEYS[1], 100)
    return {all, redis.call('RPUSH', KEYS[1], ARGV[1], unpack(all)), redis.call('TTL', KEYS[1])}""",
    # A script that fails keeps what it has written.
    "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('INCR', KEYS[1])",
    "redis.call('SADD', KEYS[1], ARGV[1]) error('no')",
    # Valkey's LSET cuts a huge index short, so the index is not the argument itself.
    "redis.call('RPUSH', KEYS[1], ARGV[1]) return redis.call('LSET', KEYS[1], #ARGV[2] - 2, 'set')",
    "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('DEL', KEYS[1])",
    "return redis.pcall('HINCRBY', KEYS[1], 'n', ARGV[2])",
    "local reply = redis.pcall('GET', KEYS[1]) return {type(reply), reply}",
    # Replies become values of Lua, and these become replies.
    "redis.call('HSET', KEYS[1], 'f', 2.5, 'g', 10) return #redis.call('HGETALL', KEYS[1])",
    "return {redis.call('HMGET', KEYS[1], 'f', 'g'), redis.call('TYPE', KEYS[1]).ok}",
    "return {#redis.call('SMEMBERS', KEYS[1]), redis.call('SISMEMBER', KEYS[1], ARGV[1])}",
    "return {type(redis.call('ZSCORE', KEYS[1], 'f')), redis.call('ZMSCORE', KEYS[1], 'f', 'x')}",
    "return cjson.encode({redis.call('ZRANK', KEYS[1], 'f', 'WITHSCORE')})",
    "return cjson.encode({redis.call('BLPOP', KEYS[1], 0), redis.call('LPOP', KEYS[1], 2)})",
    "return {1, 2.9, -2.9, 'x', true, false, {ARGV[1], {}}, nil, 'unseen'}",
    "return {#KEYS, #ARGV, tostring(tonumber(ARGV[2])), table.concat(ARGV, ','), math.max(1, 2)}",
    "return {redis.status_reply('FINE'), redis.error_reply('MINE broke'), redis.sha1hex(ARGV[1])}",
    "return redis.error_reply('-MINE broke')",
    "redis.call('HSET', KEYS[1], 'f', 1e21, 'g', 1e-7, 'n', -(#KEYS - 1))",
    "return {(pcall(redis.call, 'INCRBY', KEYS[1], ARGV[2])), ARGV[1]:find('x', 2, true)}",
    "return redis.call('SET', KEYS[1], cjson.encode({ARGV[1], bit.bxor(#ARGV[1], ARGV[2])}))",
    "return",
    # Mistakes.
    "return redis.call('GET')",
    "return redis.call('SET', KEYS[1], {})",
]

# Each of these runs once, with a key and no arguments.
LIBRARY_CALLS = r"""
return {table.maxn({}), table.maxn({1, 2, [9] = 1, x = 1}), table.maxn({[2.5] = 1}) .. ''}
local t = {} for i = 1, 500 do t[i] = i * 7919 % 503 end table.sort(t) return t
local t = {'b', 'c', 'a'} table.sort(t, function(a, b) return a > b end) return t
table.sort({1, 'a'})
table.setn({}, 1)
return table.foreach({a = 7}, function(key, value) return key .. value end)
return table.foreachi({5, 6, 7}, function(at, value) if value == 6 then return at end end)
return {pcall(function(...) return select('#', ...), ... end, 1, 2)}
return {select('#', pcall(function() return nil, nil end)), pcall(error, 'no', 0)}
return {pcall(error, {err = 'MINE'})}
return {type(select(2, pcall(error, {}))), type(select(2, pcall(error, cjson.null)))}
redis.call('set', KEYS[1], 'a') return {pcall(redis.call, 'incr', KEYS[1])}
return {xpcall(function() redis.call('incr') end, type)}
return {(pcall(nil)), rawset({}, 1, 2)}
local function f() return 1 + select('#', pcall(f)) end return f()
return {{('a.b'):find('.', 1, true)}, {('abab'):find('ab', 2)}, {string.find(1234, 3)}}
return {{('abc'):find('', 10, true)}, {('abc'):find('c', -1, 1)}, {('abc'):find('a', -9)}}
return {select('#', ('a'):find('b')), ('a\0.'):find('\0.')}
return string.find({}, 'a')
return {bit.tobit(2.5), bit.tobit(2^40 + 1), bit.tobit(2^31), bit.tobit(-1), bit.tobit(2^53)}
return {bit.band('7', 3, 6), bit.bor(1, 2, 2^31), bit.bxor(5), bit.bnot(0), bit.bswap(255)}
return {bit.lshift(1, 33), bit.rshift(-1, 4), bit.arshift(-99, 4), bit.rol(-9, 5), bit.ror(9, -3)}
return {bit.tohex(-1), bit.tohex(255, -4), bit.tohex(1, 0), bit.tohex(1, 20), bit.tohex(10, -2^31)}
return {type(select(2, pcall(bit.band))), (pcall(bit.bor, 1, {}))}
return cjson.encode({1, 1e14, 2^62, 0.1, 1 / 3, 1e-5, -0.0, true, false, {}, cjson.null})
local t = {} for i = 0, 255 do t[i + 1] = string.char(i) end return cjson.encode(table.concat(t))
return {cjson.encode({[1] = 1, [5] = 2}), cjson.encode({[1.5] = {[0] = 1}}), cjson.encode(nil)}
return cjson.encode({7, ada = {tags = {'a'}}})
return cjson.encode({[1] = 1, [11] = 2})
return cjson.encode({[true] = 1})
return cjson.encode(0 / 0)
return cjson.encode(type)
return cjson.encode(1, 2)
return cjson.decode(' [1, null, "\\u00fc\\ud83d\\ude00\\u0000\\/", [true, false], {}] ')
return cjson.encode(cjson.decode('{"id": 1, "id": [12345678901234567890, [], -1.5e-3]}'))
return {cjson.decode('null') == cjson.null, cjson.decode(5), type(cjson.null)}
return cjson.decode('[1767225600.123456]')[1] == 1767225600.123456
return #cjson.encode(cjson.decode(('['):rep(127) .. (']'):rep(127)))
return {(pcall(cjson.decode, '')), (pcall(cjson.decode, 'info')), (pcall(cjson.decode, '[1 2]'))}
return {(pcall(cjson.decode, '2030-01-02')), (pcall(cjson.decode, '"\\ud800"'))}
return cjson.decode(false)
return table.concat(cjson.decode('[007, +1, 1., -0x1f, 1e999, -inf, "1\\"2", "\\\\", 3]\0x'), ' ')
return cjson.decode('1767225600.1234567') == 1767225600.1234567
return {(pcall(cjson.decode, '01 Jan')), (pcall(cjson.decode, '0xyz')), (pcall(cjson.decode, '.5'))}
return {pcall(string.byte, ('x'):rep(99), 1, 99)}
return ('x'):rep(99):byte(1, 99)
local function f() return pcall(f) end return (f())
return {pcall(error, 'no')}
""".strip().splitlines()
