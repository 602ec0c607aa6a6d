"""The forms of the commands in the random sequences, and the words that fill them."""

from functools import cache

KEYS = [b"a", b"b:1", b"c\x00\xff\r\n*"]
NAMES = [b"f", b"g", b"n", b"", b"\xff\r\n"]
TEXTS = [b"", b"text", b"\x00\xff\r\n$-1\r\n", "grüß".encode(), b"x" * 300, b"NX", b"get"]
NUMBERS = [b"0", b"1", b"-1", b"2", b"7", b"-20", b"1000000"]
NOT_NUMBERS = [b"", b"abc", b"1.5", b" 1", b"1 ", b"+5", b"007", b"-0", b"1e3", b"%d" % 2**63]
# Binary floats hold these exactly, so even the last digits must agree.
FLOATS = [b"0.5", b"-1.25", b".5", b"2.", b"+25e-2", b"1.50E1", b"inf", b"nan", b"1e", b"."]
EXTREMES = [b"%d" % n for n in (2**63 - 1, -(2**63), 2**53, -(2**53), 2**53 - 1, 2**53 + 1)]
PATTERNS = [b"*", b"*", b"?", b"a", b"b*", b"*1", b"[a-f]*", b"[^a]*", b"*\\*", b"", b"[", b"*?*?"]
YEAR_2100 = 4_102_444_800
INDEXES = [0, 0, 1, 2, 3, 5, -1, -1, -2, -3, -7, 100]
# Valkey would need years for the reply to a very negative count.
COUNTS = [0, 1, 1, 2, 2, 3, 5, 100, -1, -2, -20, 2**62, 2**63 - 1, -(2**63)]
SCORES = b"0 1 1 2 2 3 -1 2.5 0.1 -0 inf +inf -inf".split()
# Servers can differ in how they read these, or in how they write them.
RARE_SCORES = b"""
    1e17 1e21 1e-7 3.0000000000000004 -1e17 1e15 1e19 1e22 0.00001 0.000001 1.5e-9 -0.0 +.5 2. 007
    9007199254740993 4611686018427387904 123456789012345678901 1767225600.123456 1.5E300 5e-324
    1.7976931348623157e308 Infinity -INF 0x10
""".split()
NOT_SCORES = [b"nan", b"-nan", b"", b"abc", b" 1", b"1 ", b"1e", b"1e400", b"1e-400", b"1\0", b"(1"]
NOT_WAITS = [b"-1", b"-0.5", b"abc", b"", b"nan", b"inf", b"1e30"]

# A word in angle brackets is drawn by `Maker.words`. One in square brackets is left out at times,
# and its underscores are blanks. A bar separates choices. The key follows the command's name,
# unless the form places it with <own>.
STRINGS = """
    GET; GET; STRLEN; GETRANGE <int> <int>; GETDEL; GETSET <value>; SETNX <value>; MSETNX <value>
    SET <value>; SET <value> [NX|XX] [GET] [<expiry>|KEEPTTL]; SET <value> <expiry> [NX|XX]
    SET <value> [KEEPTTL] [GET] [NX|XX|<expiry>] [NX|XX|<expiry>]; SET <int> [KEEPTTL]
    SETEX <s> <value>; PSETEX <ms> <value>; GETEX [<expiry>|PERSIST] ; GETEX <expiry> [PERSIST|NX]
    INCR; INCR; DECR; INCRBY <int>; DECRBY <int>; SET <value> IFEQ <int> [GET|NX|<expiry>]
    INCRBYFLOAT <float>
"""
HASHES = """
    HSET <name> <value> [<name>_<value>] [<name>_<int>]; HSET <name> <int>; HSETNX <name> <value>
    HMSET <name> <value> [<name>_<value>]; HINCRBY <name> <int>; HINCRBY <name> <int>
    HDEL <name> [<name>] [<name>]; HGET <name>; HMGET <name> [<name>]; HEXISTS <name>
    HSTRLEN <name>; HGETALL; HLEN; HKEYS; HVALS; HSCAN <cursor> [<match>] [<count>] [NOVALUES]
    HINCRBYFLOAT <name> <float>
"""
SETS = """
    SADD <name> [<name>] [<value>]; SADD <name> <name>; SREM <name> [<name>] [<name>]; SMEMBERS
    SISMEMBER <name>; SMISMEMBER <name> [<name>]; SCARD; SSCAN <cursor> [<count>] [<match>]
    SINTER|SUNION|SDIFF <own> [<own>]; SINTERCARD 1_<own>|2_<own>_<own> [LIMIT_<index>]
"""
LISTS = """
    LPUSH <item> [<item>] [<item>]; RPUSH <item> [<item>] [<item>]; RPUSH <item> <item> <item>
    LPUSHX <item> [<item>]; RPUSHX <item> [<item>]; LPOP [<many>]; RPOP [<many>]; LLEN
    LRANGE <index> <index>; LRANGE 0 -1; LINDEX <index>; LSET <place> <item>; LTRIM <index> <index>
    LREM <index> <item>; LPOS <item> [RANK_<index>] [COUNT_<index>] [MAXLEN_<index>]
    LPOS <item> [count_0] [rank_-1|RANK_2]; LMPOP <one> <own> <end> [COUNT_<many>]
    BLPOP <wait>; BRPOP <wait>; BLMPOP <wait> <one> <own> <end> [COUNT_<many>]
    LMOVE <own> <own> <end> <end>; BLMOVE <own> <own> <end> <end> <wait>; RPOPLPUSH <own> <own>
    BRPOPLPUSH <own> <own> <wait>
"""
SORTED_SETS = """
    ZADD <scored> [<scored>] [<scored>]; ZADD [NX|XX] [CH] <scored> [<scored>]
    ZADD [XX] GT|LT [ch] <scored> [<scored>]; ZADD [NX|XX|GT|LT] INCR <scored>
    ZADD [<flag>] [<flag>] [<flag>] <scored> [<scored>]; ZINCRBY <scored>; ZREM <name> [<name>]
    ZSCORE <name>; ZMSCORE <name> [<name>] [<name>]; ZCARD; ZCOUNT <scores>
    ZRANK <name> [WITHSCORE]; ZREVRANK <name> [withscore]; ZRANGE 0 -1 WITHSCORES
    ZRANGE <index> <index> [REV] [WITHSCORES]; ZREVRANGE <index> <index> [WITHSCORES]
    ZRANGE <scores> BYSCORE [<limit>] [WITHSCORES]; ZRANGE <downscores> [<limit>] rev byscore
    ZRANGE|ZREVRANGE|ZRANGEBYSCORE <index> <index> [<ranging>] [<ranging>] [<ranging>]
    ZRANGEBYSCORE <scores> [WITHSCORES] [<limit>]
    ZREVRANGEBYSCORE <downscores> [<limit>] [WITHSCORES]
    ZREMRANGEBYRANK <index> <index>; ZREMRANGEBYSCORE <scores>; ZPOPMIN [<many>]; ZPOPMAX [<many>]
    ZMPOP <one> <own> <extreme> [COUNT_<many>]; BZPOPMIN <wait>; BZPOPMAX <wait>
    BZMPOP <wait> <one> <own> <extreme> [COUNT_<many>]
    ZSCAN <cursor> [<match>] [<count>] [NOSCORES]
    ZUNION|ZINTER 1_<own>|1_<own>_WEIGHTS_<weight>|2_<own>_<own> [<aggregate>] [WITHSCORES]
    ZDIFF|ZINTERCARD 1_<own>|2_<own>_<own>
"""
# Valkey defines the replies to these only if all members have the same score.
BY_NAME = """
    ZLEXCOUNT <names>; ZRANGEBYLEX <names> [<limit>]; ZREVRANGEBYLEX <downnames> [<limit>]
    ZRANGE <names> BYLEX [<limit>]; ZRANGE <downnames> REV bylex [<limit>]; ZREMRANGEBYLEX <names>
    ZRANGE|ZRANGEBYLEX <names> [BYLEX] [<ranging>]
"""
ANY_TYPE = """
    DEL; UNLINK; EXISTS; TYPE; PERSIST; TTL; PTTL; EXPIRETIME; PEXPIRETIME; EXPIRE <s>; PEXPIRE <ms>
    EXPIRE <s> [<if>] [<if>]; PEXPIRE <ms> [<if>]; EXPIREAT <at> [<if>]; PEXPIREAT <atms> [<if>]
"""
MANY_KEYS = """
    MGET <key> [<key>] [<key>]; MSET <key> <value> [<key>_<value>] [<key>_<value>]
    DEL <key> <key> [<key>]; UNLINK <key> <key>; EXISTS <key> <key> [<key>]
    MEMORY USAGE <key> [SAMPLES_<int>]
"""
# By type, these are the command that fills a key, those that choose members by chance, the reads
# of several keys, and the pops from several keys.
FILLS = {
    "string": "SET <int>",
    "hash": "HSET <name> <value> <name> <int> [<name>_<value>]",
    "set": "SADD <name> <name> [<name>] [<name>] [<value>]",
    "list": "RPUSH <item> <item> <item> [<item>_<item>] [<item>_<item>_<item>]",
    "zset": "ZADD <scored> <scored> <scored> [<scored>_<scored>]",
}
DRAWS = {
    "hash": "HRANDFIELD; HRANDFIELD <many> [WITHVALUES]; HRANDFIELD <many> [withvalues|WITHSCORES]",
    "set": "SPOP; SPOP <many>; SRANDMEMBER; SRANDMEMBER <many>",
    "zset": "ZRANDMEMBER; ZRANDMEMBER <many> [WITHSCORES]; ZRANDMEMBER <many> [withscores]",
}
COMBINATIONS = {
    "set": "SINTER|SUNION|SDIFF <key> <key> [<key>]; SINTERCARD <keys> [LIMIT_<index>]",
    "zset": """
        ZUNION|ZINTER <keys> [<aggregate>] [WITHSCORES]; ZDIFF <keys> [WITHSCORES|<aggregate>]
        ZUNION|ZINTER 2 <key> <key> WEIGHTS <weight> <weight> [<aggregate>] WITHSCORES
        ZUNION|ZINTER <keys> [withscores] [WEIGHTS_<weight>_<weight>_<weight>] [<aggregate>]
        ZINTERCARD <keys> [LIMIT_<index>|WITHSCORES]
    """,
}
POPS = {
    "list": """
        BLPOP|BRPOP <key> <key> [<key>] <wait>; LMPOP|BLMPOP_<wait> <keys> <end> [COUNT_<many>]
    """,
    "zset": """
        BZPOPMIN|BZPOPMAX <key> <key> [<key>] <wait>
        ZMPOP|BZMPOP_<wait> <keys> <extreme> [COUNT_<many>]
    """,
}
NO_KEY = "PING [<value>]; ECHO <value>; TIME; UNWATCH; READONLY|READWRITE"
OUTSIDE_BLOCKS = """
    RENAME <key> <key>; RENAME <key> <key>; RENAME <key> <key>; KEYS <pattern>; DBSIZE
    FLUSHDB [SYNC|ASYNC|NOW]; SELECT <database>; HELLO [2|3|3|4|x]; HELLO 2|3 SETNAME <client>
    CLIENT ID; CLIENT SETNAME <client>; CLIENT GETNAME; CLIENT NOTHING; AUTH secret
    CLIENT SETINFO LIB-NAME|lib-ver|colour <client>; INFO server; COMMAND COUNT; FUNCTION FLUSH
    AUTH default|ada secret; CONFIG GET maxmemory-policy|nothing; EXEC; DISCARD; NOTHING [<value>]
"""
PHRASES = {
    "<expiry>": "EX_<s>|ex_<s>|PX_<ms>|EXAT_<at>|PXAT_<atms>",
    "<stranger>": "MULTI|NOTHING|WATCH_<key>|CLIENT_SETNAME_<client>|CLIENT_SETNAME|DBSIZE",
    "<if>": "NX|XX|GT|LT|gt",
    "<cursor>": "0|0|0|0|0|0|0|x",
    "<match>": "MATCH_<pattern>",
    "<count>": "COUNT_1|COUNT_10|COUNT_1000|count_1000|COUNT_1000|COUNT_0",
    "<type>": "TYPE_string|TYPE_hash|TYPE_SET|TYPE_list|TYPE_zset|TYPE_nothing",
    "<one>": "1|" * 20 + "0|2|-1|x",
    "<keys>": "2_<key>_<key>|3_<key>_<key>_<key>|" * 8 + "0|0_<key>|3_<key>_<key>|x_<key>",
    "<end>": "LEFT|RIGHT|" * 8 + "left|right|MIN",
    "<extreme>": "MIN|MAX|" * 8 + "min|max|LEFT",
    "<scored>": "<score>_<name>",
    "<flag>": "NX|XX|GT|LT|CH|INCR|nx",
    "<scores>": "<bound>_<bound>|<bound>_<bound>|-inf_<bound>|<bound>_+inf|-inf_inf",
    "<downscores>": "<bound>_<bound>|<bound>_<bound>|+inf_<bound>|<bound>_-inf|inf_-inf",
    "<names>": "<lex>_<lex>|<lex>_<lex>|-_<lex>|<lex>_+|-_+",
    "<downnames>": "<lex>_<lex>|<lex>_<lex>|+_<lex>|<lex>_-|+_-",
    "<limit>": "LIMIT_<index>_<index>",
    "<ranging>": "REV|BYSCORE|WITHSCORES|<limit>|LIMIT_0_-1|LIMIT_1",
    "<aggregate>": "AGGREGATE_SUM|AGGREGATE_MIN|aggregate_max|AGGREGATE_MAX|AGGREGATE_AVG",
}


@cache
def forms(table: str) -> list[list[str]]:
    return [form.split() for form in table.replace("\n", ";").split(";") if form.strip()]
