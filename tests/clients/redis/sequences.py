"""Makes a sequence of Redis commands from a seed. It uses all commands of the Redis API.

Invariant: no reply depends on how fast a server is. Expiries are past or far apart, except in a
step that says that it must be outlasted.
"""

import hashlib
import random
from dataclasses import dataclass

from lua import SCRIPTS
from resp import Command, command, show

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

# A word in angle brackets is drawn by `Maker.words`. One in square brackets is left out at times,
# and its underscores are blanks. A bar separates choices.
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
NO_KEY = "PING [<value>]; ECHO <value>; TIME; UNWATCH; READONLY|READWRITE"
OUTSIDE_BLOCKS = """
    RENAME <key> <key>; RENAME <key> <key>; RENAME <key> <key>; KEYS <pattern>; DBSIZE
    FLUSHDB [SYNC|ASYNC|NOW]; SELECT <database>; HELLO [2|3|3|4|x]; HELLO 2|3 SETNAME <client>
    CLIENT ID; CLIENT SETNAME <client>; CLIENT GETNAME; CLIENT NOTHING; AUTH secret
    CLIENT SETINFO LIB-NAME|lib-ver|colour <client>; INFO server; COMMAND COUNT; FUNCTION FLUSH
    AUTH default|ada secret; CONFIG GET maxmemory-policy|nothing; EXEC; DISCARD; NOTHING [<value>]
"""
Step = tuple[int, tuple[Command, ...]]
"""The index of a connection, and the commands that it sends at once."""


@dataclass(frozen=True)
class Sequence:
    seed: int
    steps: tuple[Step, ...]

    def __str__(self) -> str:
        lines = (f"  {index}> " + " ; ".join(map(spell, words)) for index, words in self.steps)
        return "\n".join([f"seed {self.seed}, by connection and pipeline:", *lines])


def spell(words: Command) -> str:
    return " ".join(map(show, words))


def is_fleeting(words: Command) -> bool:
    """Whether the next step must wait until the expiry of this command has passed."""
    return words[0] == b"PEXPIRE" and words[2:] == (b"1",)


def needs_whole_server(seed: int) -> bool:
    """Whether this sequence flushes all databases or scripts, and so must run alone."""
    return seed % 100 == 99


def forms(table: str) -> list[list[str]]:
    return [form.split() for form in table.replace("\n", ";").split(";") if form.strip()]


TYPED = [forms(STRINGS), forms(HASHES), forms(SETS)]
UNTYPED, MANY, KEYLESS, OUTSIDE = map(forms, [ANY_TYPE, MANY_KEYS, NO_KEY, OUTSIDE_BLOCKS])


class Maker:
    def __init__(self, seed: int, databases: tuple[int, int], has_leader: bool) -> None:
        self.seed, self.databases, self.has_leader = seed, databases, has_leader
        self.random = random.Random(seed)
        # Each key mostly gets the commands of one type, or nearly all replies would be WRONGTYPE.
        self.types = {key: self.random.choice([TYPED[0], *TYPED]) for key in KEYS}
        self.favourite = self.random.choice(KEYS)
        # GT and LT would depend on the clock if two TTLs were close.
        self.ttls = self.random.sample(range(1000, 10**6, 1000), 200)

    def sequence(self) -> Sequence:
        steps = [(index, self.greeting()) for index in (0, 1)]
        for _ in range(self.random.randint(4, 12)):
            steps += self.steps()
        if needs_whole_server(self.seed):
            steps += self.flushes()
        if self.chance(0.05):
            steps.append((1, (command("QUIT"),)))
        return Sequence(self.seed, tuple(steps))

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def greeting(self) -> tuple[Command, ...]:
        return (command("HELLO", 3),) if self.chance(0.5) else (command("PING"),)

    def steps(self) -> list[Step]:
        index, kind = self.random.randrange(2), self.random.random()
        if kind < 0.40:
            return [(index, (self.data(),))]
        if kind < 0.65:
            return [(index, tuple(self.data() for _ in range(self.random.randint(2, 5))))]
        if kind < 0.77:
            return [(index, self.block(self.key() if self.chance(0.6) else None))]
        if kind < 0.87:
            return [(index, (self.spoil(self.fill(self.random.choice(OUTSIDE))),))]
        if kind < 0.873:
            return [(index, (self.beyond_limits(),))]
        if kind < 0.89:
            options = ["[<match>]", "[<count>]", "[TYPE_string|TYPE_hash|TYPE_SET|TYPE_nothing]"]
            return [(index, (self.fill(["SCAN", "<cursor>", *options]),))]
        if kind < 0.92:
            return [(index, (command("PEXPIRE", self.key(), 1),))]
        if kind < 0.96 and self.has_leader:
            return self.watch(index)
        return self.stored_script(index)

    def key(self) -> bytes:
        if self.chance(0.001):
            return self.random.choice([b"", b"k" * 1025])
        return self.favourite if self.chance(0.5) else self.random.choice(KEYS)

    def data(self, only_key: bytes | None = None) -> Command:
        key, kind = self.key() if only_key is None else only_key, self.random.random()
        if kind < 0.03:
            return self.spoil(self.fill(self.random.choice(KEYLESS)))
        if kind < 0.10:
            return command("EVAL", self.random.choice(SCRIPTS), *self.script_arguments(key))
        if kind < 0.18 and only_key is None:
            return self.spoil(self.fill(self.random.choice(MANY)))
        own = self.types.get(key, TYPED[0])
        table = UNTYPED if kind < 0.40 else own if kind < 0.93 else self.random.choice(TYPED)
        name, *arguments = self.fill(self.random.choice(table))
        return self.spoil((name, key, *arguments))

    def beyond_limits(self) -> Command:
        one, other = self.random.sample(KEYS, 2)
        choices = [
            command("MSETNX", one, 1, other, 2),
            command("EVAL", "return #KEYS", 2, one, other),
            command("EVAL", "return redis.call('GET', ARGV[1])", 1, one, other),
            command("EVAL", "return redis.call('DBSIZE')", 1, one),
            command("EVAL", "return cmsgpack.pack(1)", 1, one),
            command("SADD", one, *range(1001)),
            command("SET", one, bytes(2**20 + 1)),
            command("WATCH", one, other),
        ]
        return self.random.choice(choices)

    def block(self, only_key: bytes | None) -> tuple[Command, ...]:
        body = [self.data(only_key) for _ in range(self.random.randint(0, 4))]
        if self.chance(0.04):
            stranger = self.fill(["<stranger>"])
            body.insert(self.random.randint(0, len(body)), stranger)
        return (command("MULTI"), *body, command("DISCARD" if self.chance(0.1) else "EXEC"))

    def watch(self, index: int) -> list[Step]:
        key = self.key()
        between = [(self.random.randrange(2), (self.data(key),)) for _ in range(2)]
        steps = [(index, (command("WATCH", key),)), *between[: self.random.randint(0, 2)]]
        return [*steps, (index, self.block(key))]

    def script_arguments(self, key: bytes) -> Command:
        count = self.random.choice([b"x", b"-1", b"9", b"0"]) if self.chance(0.04) else b"1"
        return (count, key, *self.fill(["<value>", "<int>", "<ms>"]))

    def stored_script(self, index: int) -> list[Step]:
        script = self.random.choice(SCRIPTS)
        known, unknown = hashlib.sha1(script.encode()).hexdigest(), "f" * 40
        digest = self.random.choice([known, known, known, known.upper(), unknown])
        use = [command("EVALSHA", digest, *self.script_arguments(self.key()))]
        use += [command("SCRIPT", "EXISTS", known, unknown)] if self.chance(0.3) else []
        load = command("SCRIPT", "LOAD", script)
        return [(index, (load,)), (self.random.randrange(2), tuple(use))]

    def flushes(self) -> list[Step]:
        load, use = self.stored_script(0)
        flush = [(self.random.randrange(2), (command("SCRIPT", "FLUSH"),)), use]
        return [load, use, *flush, (0, (self.fill(["FLUSHALL", "[SYNC|ASYNC]"]),))]

    def spoil(self, words: Command) -> Command:
        """Now and then takes a word away, adds one, or changes the case of the command."""
        kind = self.random.random()
        if kind < 0.025 and len(words) > 1:
            return words[:-1]
        if kind < 0.05:
            return (*words, self.random.choice([b"extra", b"NX", b"EX", b""]))
        return (words[0].lower(), *words[1:]) if kind < 0.15 else words

    def fill(self, form: list[str]) -> Command:
        return command(*(word for part in form for word in self.words(part)))

    def words(self, part: str) -> list[str | bytes | int]:
        pick = self.random.choice
        if part.startswith("["):
            return self.words(part[1:-1]) if self.chance(0.45) else []
        for separator in "|_":
            if separator in part:
                parts = part.split(separator)
                return list(self.fill([pick(parts)] if separator == "|" else parts))
        if part in PHRASES:
            return self.words(PHRASES[part])
        return [self.draw(part) if part.startswith("<") else part]

    def draw(self, kind: str) -> bytes | int:
        pick = self.random.choice
        match kind:
            case "<key>":
                return self.key()
            case "<name>":
                return pick(NAMES)
            case "<pattern>":
                return pick(PATTERNS)
            case "<value>":
                return pick(TEXTS) if self.chance(0.5) else self.draw("<int>")
            case "<int>" if self.chance(0.02):
                return pick(EXTREMES)
            case "<int>":
                return pick(NOT_NUMBERS if self.chance(0.1) else NUMBERS)
            case "<float>":
                return pick(FLOATS) if self.chance(0.7) else self.draw("<int>")
            case "<client>":
                return pick([b"shop", b"shop", b"", b"two words"])
            case "<database>":
                # Only after numbers that no Valkey can have does driftkv keep its database too.
                return pick([*self.databases, *self.databases, -1, 2**32, 2**63])
        return self.time(kind)

    def time(self, kind: str) -> bytes | int:
        pick = self.random.choice
        if self.chance(0.12):
            return pick(NOT_NUMBERS) if self.chance(0.3) else pick([0, -1, -100, -(2**63)])
        if self.chance(0.02):
            return pick([2**63 - 1, 2**63 // 1000 if kind != "<ms>" else 2**63 - 2])
        if kind in ["<s>", "<ms>"]:
            return self.ttls.pop() * (1000 if kind == "<ms>" else 1)
        moment = pick([1, YEAR_2100, YEAR_2100, YEAR_2100 + 100, YEAR_2100 + 200])
        return {"<at>": moment, "<atms>": moment * 1000 + pick([0, 0, 1, 999])}[kind]


PHRASES = {
    "<expiry>": "EX_<s>|ex_<s>|PX_<ms>|EXAT_<at>|PXAT_<atms>",
    "<stranger>": "MULTI|NOTHING|WATCH_<key>|CLIENT_SETNAME_<client>|CLIENT_SETNAME|DBSIZE",
    "<if>": "NX|XX|GT|LT|gt",
    "<cursor>": "0|0|0|0|0|0|0|x",
    "<match>": "MATCH_<pattern>",
    "<count>": "COUNT_1|COUNT_10|COUNT_1000|count_1000|COUNT_1000|COUNT_0",
}
