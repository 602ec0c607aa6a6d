"""Sends sequences to Valkey and to another server, and finds where their replies differ.

Unordered replies are compared as sets, errors by their first word, and times within a second.
`chance` judges the replies of commands that choose members by chance.
Where the other server's error names a documented limit, the sequence ends without a difference.
"""

import re
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass, field, replace

import chance
from grammar import KEYS
from resp import Command, Connection, Reply, command
from sequences import Maker, Sequence, Step, is_fleeting, needs_whole_server, relayed, spell

WORKERS = 12
DATABASES = range(1 + 2 * WORKERS)
"""Connections begin in database 0, and each worker has two others to itself."""
DIFFERENCES_MAX = 5

# The errors that excuse a difference. docs/redis.md names each of these limits.
LIMITS = {
    "the length of a key": rb"limits\.keyBytesMax|not applied: the key (is empty|has 1025 bytes)",
    "the size of a key": rb"limits\.(valueBytesMax|namesMax)",
    "the range of a count": rb"the limit of driftkv, which is 2\^53",
    "one key": rb"limit of driftkv, which is one key|only the one key that|than the watched one",
    "what scripts have": rb"does not exist in the scripts of driftkv|calls only commands for its",
    "commands in a transaction": rb"inside a transaction, which is a limit of driftkv",
    "WATCH without a leader": rb"WATCH needs a cluster with a leader",
}
FAILURE = re.compile(rb"ERR (not applied|outcome unknown)")
UNORDERED = {b"HKEYS", b"HVALS", b"SMEMBERS", b"KEYS", b"SINTER", b"SUNION", b"SDIFF"}
# Each scan has values or scores, unless it has this option.
SCANS = {b"HSCAN": b"NOVALUES", b"ZSCAN": b"NOSCORES"}
TIMES_A_SECOND = {b"TTL": 1, b"EXPIRETIME": 1, b"PTTL": 1000, b"PEXPIRETIME": 1000}
LOOKS = ["GET", "HGETALL", "SMEMBERS", "LRANGE 0 -1", "ZRANGE 0 -1 WITHSCORES", "PTTL", "DEL"]
MOVES = {b"LMOVE", b"BLMOVE", b"RPOPLPUSH", b"BRPOPLPUSH"}
POPS = {b"LMPOP", b"BLMPOP", b"BLPOP", b"BRPOP", b"ZMPOP", b"BZMPOP", b"BZPOPMIN", b"BZPOPMAX"}
BLOCK_WORDS = {b"MULTI", b"EXEC", b"DISCARD"}


@dataclass(frozen=True)
class Difference:
    sequence: Sequence
    words: Command
    expected: Reply
    got: Reply

    def __str__(self) -> str:
        replies = f"  Valkey: {self.expected}\n  we:     {self.got}"
        return f"{self.sequence}\n{spell(self.words)} differs.\n{replies}"


@dataclass
class Outcome:
    differences: list[Difference] = field(default_factory=list)
    limits: Counter[str] = field(default_factory=Counter)
    """How many sequences have ended at each limit."""
    served: Counter[bytes] = field(default_factory=Counter)
    """How often both servers have given the same reply to each command, and no error."""


class Ended(Exception):
    """The servers may now hold different data."""


def pairs(items: tuple[Reply, ...]) -> list[tuple[Reply, ...]]:
    return [items[at : at + 2] for at in range(0, len(items), 2)]


def essence(words: Command, reply: Reply) -> object:
    """What must be equal in the two replies to this command."""
    name = words[0].upper()
    if reply.mark == "-":
        return "-", reply.text if FAILURE.match(reply.text) else reply.text.split(b" ")[0]
    if name in UNORDERED:
        return reply.mark, sorted(reply.items)
    if name == b"HGETALL":
        return reply.mark, sorted(pairs(reply.items))
    if name in [b"SCAN", b"SSCAN", *SCANS] and len(reply.items) == 2:
        cursor, page = reply.items
        has_values = name in SCANS and SCANS[name] not in words
        return cursor, page.mark, sorted(pairs(page.items) if has_values else page.items)
    if name == b"HELLO":
        # The others describe the product and the connection.
        shared = [b"proto", b"mode", b"role", b"server"]
        return reply.mark, sorted(pair for pair in pairs(reply.items) if pair[0].text in shared)
    if name in [b"INFO", b"COMMAND", b"MEMORY"] or (name, *words[1:]) == (b"CLIENT", b"ID"):
        return reply.mark
    return reply.mark, reply.text, [essence((b"",), item) for item in reply.items]


def agree(words: Command, expected: Reply, got: Reply, slack_seconds: float) -> bool:
    name = words[0].upper()
    if name in TIMES_A_SECOND and expected.mark == got.mark == ":":
        one, other = int(expected.text), int(got.text)
        # -1 and -2 are no times.
        slack = 0 if min(one, other) < 0 else slack_seconds * TIMES_A_SECOND[name]
        return abs(one - other) <= slack
    if name == b"TIME" and len(expected.items) == len(got.items) == 2:
        is_near = abs(int(expected.items[0].text) - int(got.items[0].text)) <= slack_seconds
        return is_near and [item.mark for item in got.items] == ["$", "$"]
    return essence(words, expected) == essence(words, got)


def limit_in(reply: Reply) -> str | None:
    if reply.mark == "-":
        return next((name for name, text in LIMITS.items() if re.search(text, reply.text)), None)
    return next(filter(None, map(limit_in, reply.items)), None)


def is_one_key_enough(words: Command, is_queued: bool) -> bool:
    """Whether this is a move or a pop that the limit of one key must not excuse."""
    name = words[0].upper()
    return words[1:2] == words[2:3] if name in MOVES else name in POPS and not is_queued


def receive(connection: Connection, words: Command) -> Reply:
    """Follows the cursor of a SCAN to its end, because servers may cut their pages anywhere."""
    reply = connection.receive()
    if words[0] != b"SCAN" or reply.mark != "*":
        return reply
    cursor, page = reply.items
    keys = set(page.items)
    while cursor.text != b"0":
        reply = connection.call("SCAN", cursor.text, *words[2:])
        if reply.mark != "*":
            return reply
        cursor, page = reply.items
        keys.update(page.items)
    return reply._replace(items=(cursor, page._replace(items=tuple(keys))))


class Trial:
    """One run of one sequence, on empty databases. Each connection goes to another node."""

    def __init__(self, sequence: Sequence, outcome: Outcome) -> None:
        self.sequence, self.outcome = sequence, outcome
        self.slowest_seconds = 0.0
        self.is_in_block = False

    def step(self, valkey: Connection, ours: Connection, commands: tuple[Command, ...]) -> None:
        began = time.monotonic()
        valkey.send(commands)
        ours.send(commands)
        replies = [(words, receive(valkey, words), receive(ours, words)) for words in commands]
        self.slowest_seconds = max(self.slowest_seconds, time.monotonic() - began)
        self.is_in_block = commands[0] == (b"MULTI",)
        queued: list[Command] = []
        for words, expected, got in replies:
            if words == (b"EXEC",) and len(expected.items) == len(got.items) == len(queued) > 0:
                for inner in zip(queued, expected.items, got.items, strict=True):
                    self.judge(valkey, *inner)
                self.judge(valkey, words, expected._replace(items=()), got._replace(items=()))
            else:
                self.judge(valkey, words, expected, got)
            queued += [words] if expected == Reply("+", b"QUEUED") else []
        if is_fleeting(commands[-1]):
            # This waits for the clock itself, which both servers share with us.
            time.sleep(0.003)
            # Valkey's DBSIZE counts an expired key until something has looked at it.
            for server in valkey, ours:
                server.call("EXISTS", commands[-1][1])

    def judge(self, valkey: Connection, words: Command, expected: Reply, got: Reply) -> None:
        is_same = self.is_same(valkey, relayed(words), expected, got)
        limit = limit_in(got)
        if limit == "one key" and is_one_key_enough(words, self.is_in_block):
            limit = None
        # A script that fails in both may have written more in Valkey.
        if limit and (not is_same or words[0].startswith(b"EVAL")):
            self.outcome.limits[limit] += 1
            raise Ended
        if not is_same:
            self.outcome.differences.append(Difference(self.sequence, words, expected, got))
            raise Ended
        if got.mark != "-" and got.text != b"QUEUED":
            self.outcome.served[words[0].upper()] += 1

    def is_same(self, valkey: Connection, words: Command, expected: Reply, got: Reply) -> bool:
        if not chance.is_by_chance(words, expected):
            # One server may set an expiry, and read it, a whole step later than the other.
            return agree(words, expected, got, 1 + 2 * self.slowest_seconds)
        members = chance.members_before(valkey, words, expected)
        if not chance.is_possible(words, expected, got, members):
            return False
        chance.follow(valkey, words, expected, got)
        return True


@dataclass(frozen=True)
class Worker:
    valkey: int
    nodes: list[int]
    databases: tuple[int, int]

    def run(self, sequence: Sequence, outcome: Outcome) -> None:
        trial, select = Trial(sequence, outcome), (command("SELECT", self.databases[0]),)
        with ExitStack() as stack:
            ends = []
            for index in range(3):
                ports = self.valkey, self.nodes[(sequence.seed + index) % len(self.nodes)]
                valkey, ours = (stack.enter_context(closing(Connection(port))) for port in ports)
                ends.append((valkey, ours))
            try:
                for index, commands in [(0, select), (1, select), *sequence.steps]:
                    trial.step(*ends[index], commands)
                trial.step(*ends[2], self.ending(sequence))
            except Ended:
                self.flush()

    def ending(self, sequence: Sequence) -> tuple[Command, ...]:
        """Compares all that the sequence has left, and deletes it."""
        sent = [words for _, commands in sequence.steps for words in commands]
        has_selected = any(words[0].upper() == b"SELECT" for words in sent)
        keys = [key for key in KEYS if any(key in words for words in sent)]
        looks = [command(name, key, *rest) for key in keys for name, *rest in map(str.split, LOOKS)]
        used = self.databases[: 1 + has_selected]
        return tuple(words for number in used for words in [command("SELECT", number), *looks])

    def flush(self) -> None:
        for port in self.valkey, self.nodes[0]:
            with closing(Connection(port)) as connection:
                for number in self.databases:
                    replies = connection.call("SELECT", number), connection.call("FLUSHDB")
                    assert replies == (Reply("+", b"OK"),) * 2, replies

    def shrink(self, difference: Difference) -> Difference:
        """Leaves out steps and commands for as long as the same command differs."""
        for steps in shorter(difference.sequence.steps):
            outcome = Outcome()
            self.run(replace(difference.sequence, steps=steps), outcome)
            if outcome.differences and outcome.differences[0].words == difference.words:
                return self.shrink(outcome.differences[0])
        return difference


def shorter(steps: tuple[Step, ...]) -> Iterator[tuple[Step, ...]]:
    for at in reversed(range(len(steps))):
        yield steps[:at] + steps[at + 1 :]
    for at, (index, commands) in enumerate(steps):
        for gone, words in enumerate(commands):
            if len(commands) > 1 and words[0] not in BLOCK_WORDS:
                rest = commands[:gone] + commands[gone + 1 :]
                yield (*steps[:at], (index, rest), *steps[at + 1 :])


def compare(valkey: int, nodes: list[int], seeds: range, has_leader: bool) -> Outcome:
    """Runs these seeds on the servers with these ports. It stops after a few differences."""
    workers = [Worker(valkey, nodes, (2 * at + 1, 2 * at + 2)) for at in range(WORKERS)]
    outcomes = [Outcome() for _ in workers]

    def work(at: int, share: list[int]) -> None:
        for seed in share:
            if sum(len(outcome.differences) for outcome in outcomes) < DIFFERENCES_MAX:
                maker = Maker(seed, workers[at].databases, has_leader)
                workers[at].run(maker.sequence(), outcomes[at])

    together = [seed for seed in seeds if not needs_whole_server(seed)]
    with ThreadPoolExecutor(WORKERS) as threads:
        list(threads.map(lambda at: work(at, together[at::WORKERS]), range(WORKERS)))
    work(0, [seed for seed in seeds if needs_whole_server(seed)])
    total = Outcome()
    for worker, outcome in zip(workers, outcomes, strict=True):
        total.differences += map(worker.shrink, outcome.differences)
        total.limits += outcome.limits
        total.served += outcome.served
    return total
