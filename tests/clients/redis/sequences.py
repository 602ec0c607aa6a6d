"""Makes a sequence of Redis commands from a seed. It uses all commands of the Redis API.

Invariant: no reply depends on how fast a server is. Expiries are past or far apart, except in a
step that says that it must be outlasted. A pop waits only briefly, and nobody pushes meanwhile.
Invariant: a command that chooses members by chance is the last of its step, apart from an EXEC.
"""

import hashlib
import random
from dataclasses import dataclass

import grammar
from grammar import KEYS, YEAR_2100, forms
from lua import RELAY, SCRIPTS
from resp import Command, command, show

TYPES = {
    "string": grammar.STRINGS,
    "hash": grammar.HASHES,
    "set": grammar.SETS,
    "list": grammar.LISTS,
    "zset": grammar.SORTED_SETS,
}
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


def relayed(words: Command) -> Command:
    """The command that gives the reply. For a script that only relays one, it is that one."""
    return words[4:] if words[:2] == command("EVAL", RELAY) else words


def is_fleeting(words: Command) -> bool:
    """Whether the next step must wait until the expiry of this command has passed."""
    return words[0] == b"PEXPIRE" and words[2:] == (b"1",)


def needs_whole_server(seed: int) -> bool:
    """Whether this sequence flushes all databases or scripts, and so must run alone."""
    return seed % 100 == 99


class Maker:
    def __init__(self, seed: int, databases: tuple[int, int], has_leader: bool) -> None:
        self.seed, self.databases, self.has_leader = seed, databases, has_leader
        self.random = random.Random(seed)
        # Each key mostly gets the commands of one type, or nearly all replies would be WRONGTYPE.
        # Keys often share their type, so that the commands for several keys find members.
        kinds = [*TYPES, "string", "list", "zset", "zset"]
        usual = self.random.choice(kinds)
        self.types = {key: usual if self.chance(0.6) else self.random.choice(kinds) for key in KEYS}
        self.has_equal_scores = self.chance(0.35)
        self.may_wait = True
        self.own = KEYS[0]
        self.favourite = self.random.choice(KEYS)
        # GT and LT would depend on the clock if two TTLs were close.
        self.ttls = self.random.sample(range(1000, 10**6, 1000), 200)

    def sequence(self) -> Sequence:
        steps = [(index, self.greeting()) for index in (0, 1)]
        if fills := [self.keyed(grammar.FILLS[self.types[it]], it) for it in self.some_keys()]:
            steps.append((0, tuple(fills)))
        count = self.random.randint(6, 16)
        moments = sorted(self.random.sample(range(count), 2))
        crossings = dict(zip(moments, self.crossings(), strict=False))
        for at in range(count):
            steps += [(at % 2, (crossings[at],))] if at in crossings else []
            steps += self.steps()
        if needs_whole_server(self.seed):
            steps += self.flushes()
        if self.chance(0.05):
            steps.append((1, (command("QUIT"),)))
        return Sequence(self.seed, tuple(steps))

    def crossings(self) -> list[Command]:
        """Lets some keys grow beyond the size at which they lie in pages, and some shrink again."""
        key, names = self.favourite, [b"%900d" % number for number in range(40)]
        scores = [0 if self.has_equal_scores else number % 2 for number in range(40)]
        match self.types[key] if self.chance(0.4) else "":
            case "hash":
                grown = command("HSET", key, *(word for name in names for word in (name, 1)))
                shrunk = command("HDEL", key, *names)
            case "set":
                grown, shrunk = command("SADD", key, *names), command("SREM", key, *names)
            case "list":
                grown, shrunk = command("RPUSH", key, *names), command("LTRIM", key, 0, 3)
            case "zset":
                scored = zip(map(str, scores), names, strict=True)
                grown = command("ZADD", key, *(word for pair in scored for word in pair))
                shrunk = command("ZREM", key, *names)
            case _:
                return []
        return [grown, shrunk][: self.random.randint(1, 2)]

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def some_keys(self) -> list[bytes]:
        return [key for key in KEYS if self.chance(0.6)]

    def greeting(self) -> tuple[Command, ...]:
        return (command("HELLO", 3),) if self.chance(0.5) else (command("PING"),)

    def steps(self) -> list[Step]:
        index, kind = self.random.randrange(2), self.random.random()
        if self.chance(0.15) and (special := self.special()):
            return [(index, special)]
        if kind < 0.40:
            return [(index, (self.data(),))]
        if kind < 0.65:
            return [(index, tuple(self.data() for _ in range(self.random.randint(2, 5))))]
        if kind < 0.77:
            return [(index, self.block(self.key() if self.chance(0.6) else None))]
        if kind < 0.87:
            return [(index, (self.any_of(grammar.OUTSIDE_BLOCKS),))]
        if kind < 0.873:
            return [(index, (self.beyond_limits(),))]
        if kind < 0.89:
            options = ["[<match>]", "[<count>]", "[<type>]"]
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

    def special(self) -> tuple[Command, ...]:
        """A step that pops from several keys or chooses by chance, if the key's type has one."""
        key = self.key()
        kind = self.type_of(key)
        if kind in grammar.POPS and (kind not in grammar.DRAWS or self.chance(0.5)):
            return (self.any_of(grammar.POPS[kind]),)
        if kind not in grammar.DRAWS:
            return ()
        before = [self.data(key) for _ in range(self.random.randint(0, 1))]
        words = self.spoil(self.keyed(grammar.DRAWS[kind], key))
        body = (*before, command("EVAL", RELAY, 1, key, *words) if self.chance(0.2) else words)
        return (command("MULTI"), *body, command("EXEC")) if self.chance(0.2) else body

    def type_of(self, key: bytes) -> str:
        return self.types[key] if key in KEYS and self.chance(0.9) else self.random.choice([*TYPES])

    def data(self, only_key: bytes | None = None, is_queued: bool = False) -> Command:
        key, kind = self.key() if only_key is None else only_key, self.random.random()
        own = self.type_of(key)
        if kind < 0.02:
            return self.any_of(grammar.NO_KEY)
        if kind < 0.08:
            return command("EVAL", self.random.choice(SCRIPTS), *self.script_arguments(key))
        if kind < 0.13 and only_key is None:
            return self.any_of(grammar.MANY_KEYS)
        if kind < 0.25 and only_key is None and own in grammar.COMBINATIONS:
            return self.any_of(grammar.COMBINATIONS[own])
        if 0.25 <= kind < 0.40:
            return self.spoil(self.keyed(grammar.ANY_TYPE, key))
        is_by_name = own == "zset" and self.has_equal_scores and self.chance(0.5)
        is_relayed = self.chance(0.12)
        self.may_wait = not (is_queued or is_relayed)
        words = self.spoil(self.keyed(grammar.BY_NAME if is_by_name else TYPES[own], key))
        self.may_wait = True
        return command("EVAL", RELAY, 1, key, *words) if is_relayed else words

    def any_of(self, table: str) -> Command:
        return self.spoil(self.fill(self.random.choice(forms(table))))

    def keyed(self, table: str, key: bytes) -> Command:
        self.own, form = key, self.random.choice(forms(table))
        is_placed = any("<own>" in part for part in form)
        return self.fill(form if is_placed else [form[0], "<own>", *form[1:]])

    def beyond_limits(self) -> Command:
        one, other = self.random.sample(KEYS, 2)
        choices = [
            command("MSETNX", one, 1, other, 2),
            command("EVAL", "return #KEYS", 2, one, other),
            command("EVAL", "return redis.call('GET', ARGV[1])", 1, one, other),
            command("EVAL", "return redis.call('DBSIZE')", 1, one),
            command("EVAL", "return cmsgpack.pack(1)", 1, one),
            command("LMOVE", one, other, "LEFT", "RIGHT"),
            command("RPOPLPUSH", one, other),
            command("SET", one, bytes(2**20 + 1)),
            command("WATCH", one, other),
        ]
        if self.has_leader:
            choices += [command("SADD", one, *range(1001)), command("RPUSH", one, *range(1001))]
            choices += [command("ZADD", one, *(word for it in range(1001) for word in (0, it)))]
        return self.random.choice(choices)

    def block(self, only_key: bytes | None) -> tuple[Command, ...]:
        body = [self.data(only_key, is_queued=True) for _ in range(self.random.randint(0, 4))]
        if only_key is None and self.chance(0.02):
            body.append(self.any_of(self.random.choice([*grammar.POPS.values()])))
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
        # A script may use the score as a bound, which Valkey reads only up to a NUL.
        return (count, key, *self.fill(["<value>", "<int>", "<ms>"]), self.score().rstrip(b"\0"))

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
        if part in grammar.PHRASES:
            return self.words(grammar.PHRASES[part])
        return [self.draw(part) if part.startswith("<") else part]

    def draw(self, kind: str) -> bytes | int:
        pick = self.random.choice
        match kind:
            case "<key>":
                return self.key()
            case "<own>":
                return self.own
            case "<name>":
                return pick(grammar.NAMES)
            case "<pattern>":
                return pick(grammar.PATTERNS)
            case "<value>":
                return pick(grammar.TEXTS) if self.chance(0.5) else self.draw("<int>")
            case "<int>" if self.chance(0.02):
                return pick(grammar.EXTREMES)
            case "<int>":
                return pick(grammar.NOT_NUMBERS if self.chance(0.1) else grammar.NUMBERS)
            case "<float>":
                return pick(grammar.FLOATS) if self.chance(0.7) else self.draw("<int>")
            case "<client>":
                return pick([b"shop", b"shop", b"", b"two words"])
            case "<database>":
                # Only after numbers that no Valkey can have does driftkv keep its database too.
                return pick([*self.databases, *self.databases, -1, 2**32, 2**63])
            case "<s>" | "<ms>" | "<at>" | "<atms>":
                return self.time(kind)
        return self.draw_for_collection(kind)

    def draw_for_collection(self, kind: str) -> bytes | int:
        pick = self.random.choice
        match kind:
            case "<item>":
                return pick(grammar.NAMES[:3]) if self.chance(0.7) else self.draw("<value>")
            case "<index>":
                return pick(grammar.INDEXES) if self.chance(0.9) else self.odd_number()
            case "<place>":
                # Valkey's LSET cuts a huge index short, and then replaces some element.
                return pick(grammar.INDEXES) if self.chance(0.95) else pick(grammar.NOT_NUMBERS)
            case "<many>":
                return pick(grammar.COUNTS) if self.chance(0.95) else pick(grammar.NOT_NUMBERS)
            case "<wait>" if self.chance(0.1):
                return pick(grammar.NOT_WAITS)
            case "<wait>":
                return pick([b"0.01", b".002", b"1e-2"] if self.may_wait else [b"0", b"3600"])
            case "<score>" if self.has_equal_scores:
                return pick([b"0"] * 20 + [b"-0", b"0.0", b"nan"])
            case "<score>" | "<weight>":
                return self.score()
            case "<bound>":
                # Valkey reads a bound as a string of C, and so ignores all from a NUL on.
                return pick([b"", b"", b"("]) + self.score().rstrip(b"\0")
            case "<lex>" if self.chance(0.15):
                return pick([b"-", b"+", b"f", b"", b"+f", b"-f"])
            case "<lex>":
                return pick([b"[", b"("]) + pick([*grammar.NAMES, b"a", b"ff", b"z"])
        raise ValueError(kind)

    def odd_number(self) -> bytes:
        return self.random.choice(grammar.EXTREMES if self.chance(0.6) else grammar.NOT_NUMBERS)

    def score(self) -> bytes:
        tables = [grammar.SCORES, grammar.RARE_SCORES, grammar.NOT_SCORES]
        return self.random.choice(self.random.choices(tables, [68, 28, 4])[0])

    def time(self, kind: str) -> bytes | int:
        pick = self.random.choice
        if self.chance(0.12):
            return pick(grammar.NOT_NUMBERS) if self.chance(0.3) else pick([0, -1, -100, -(2**63)])
        if self.chance(0.02):
            return pick([2**63 - 1, 2**63 // 1000 if kind != "<ms>" else 2**63 - 2])
        if kind in ["<s>", "<ms>"]:
            return self.ttls.pop() * (1000 if kind == "<ms>" else 1)
        moment = pick([1, YEAR_2100, YEAR_2100, YEAR_2100 + 100, YEAR_2100 + 200])
        return {"<at>": moment, "<atms>": moment * 1000 + pick([0, 0, 1, 999])}[kind]
