"""Random sequences of all commands get the same replies from three nodes as from Valkey.

REDIS_SEQUENCES=N runs so many in each mode (default 300), and REDIS_SEED=N names the first seed.
"""

import os
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from chance import is_possible, texts
from comparison import DATABASES, agree, compare
from harness import ROOT
from resp import Connection, Reply, command
from stores import ALL_ALLOWANCES, nodes, valkey
from test_pubsub import COMMANDS as PUBSUB_COMMANDS

COUNT_DEFAULT = 300
FIRST = int(os.environ.get("REDIS_SEED", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("REDIS_SEQUENCES", COUNT_DEFAULT)))
# Valkey then scans each key in one page, as we do.
OPTIONS = ["--hash-max-listpack-value", "1000", "--set-max-listpack-value", "1000"]
OPTIONS += ["--zset-max-listpack-value", "1000"]
OPTIONS += ["--databases", str(len(DATABASES)), "--extended-redis-compatibility", "yes"]
# It ends the wait of a pop only at one of its ticks.
OPTIONS += ["--hz", "100"]


@pytest.fixture
def reference(tmp_path: Path) -> Iterator[int]:
    with valkey(tmp_path, *OPTIONS) as port:
        yield port


def documented_commands() -> set[bytes]:
    page = (ROOT / "docs/reference/redis-commands.md").read_bytes()
    cells = re.findall(rb"(?m)^\| (`.*?) \|", page)
    names = {name for cell in cells for name in re.findall(rb"`([A-Z]+)[ `]", cell)}
    assert {b"GET", b"EVAL", b"WATCH"} <= names
    return names


@pytest.mark.parametrize("mode", ["Leaderless", "Leader"])
def test_random_sequences_get_the_replies_of_valkey(
    mode: str, reference: int, tmp_path: Path
) -> None:
    has_leader = mode == "Leader"
    allow = ["Scripts", "ManyKeys"] if has_leader else ALL_ALLOWANCES
    with nodes(tmp_path, dict.fromkeys(DATABASES, allow), mode=mode) as ports:
        outcome = compare(reference, ports, SEEDS, has_leader)
    if outcome.differences:
        pytest.fail("\n\n".join(map(str, outcome.differences)), pytrace=False)
    print(f"{mode}: {len(SEEDS)} sequences and {outcome.served.total()} replies without an error.")
    print(f"These limits have ended sequences: {dict(outcome.limits)}")
    if len(SEEDS) >= COUNT_DEFAULT:
        assert outcome.limits.total() < len(SEEDS) / 8
        unserved = set() if has_leader else {b"WATCH"}
        assert documented_commands() - PUBSUB_COMMANDS - set(outcome.served) == unserved


@pytest.mark.parametrize(
    "names",
    [
        ("INCRBY", "DECRBY"),
        ("TTL", "PTTL"),
        ("HKEYS", "HVALS"),
        ("BLPOP", "BRPOP"),
        ("ZRANK", "ZREVRANK"),
        ("SINTER", "SUNION"),
        ("SPOP", "SRANDMEMBER"),
    ],
)
def test_a_server_that_confuses_two_commands_is_found_with_a_short_sequence(
    names: tuple[str, str], reference: int, tmp_path: Path
) -> None:
    swap = [(names[0], "SPARE"), (names[1], names[0]), ("SPARE", names[1])]
    renames = [word for pair in swap for word in ["--rename-command", *pair]]
    with valkey(tmp_path, *OPTIONS, *renames) as confused:
        outcome = compare(reference, [confused], range(COUNT_DEFAULT), has_leader=True)
    assert min(len(found.sequence.steps) for found in outcome.differences) <= 2


def test_two_valkeys_agree_although_they_choose_by_chance(reference: int, tmp_path: Path) -> None:
    with valkey(tmp_path, *OPTIONS) as twin:
        outcome = compare(reference, [twin], SEEDS, has_leader=True)
    assert not outcome.differences, "\n\n".join(map(str, outcome.differences))


@pytest.mark.parametrize(
    ("asked", "possible", "impossible"),
    [
        ("SPOP key 2", "a b", "a a"),
        ("SPOP key 2", "a b", "a"),
        ("SRANDMEMBER key -2", "a a", "a stranger"),
        ("HRANDFIELD key 2", "b a", "b 1"),
        ("HRANDFIELD key -2 WITHVALUES", "a 1 a 1", "a 1 b 1"),
        ("ZRANDMEMBER key 2 WITHSCORES", "b 2 a 1", "a 1 a 1"),
    ],
)
def test_a_choice_that_chance_cannot_make_differs(
    asked: str, possible: str, impossible: str
) -> None:
    words, members = command(*asked.split()), {b"a": b"1", b"b": b"2"}
    right, wrong = (
        Reply("*", items=tuple(Reply("$", word) for word in command(*text.split())))
        for text in (possible, impossible)
    )
    assert is_possible(words, right, right, members)
    assert not is_possible(words, right, wrong, members)


def test_chance_can_choose_each_member(tmp_path: Path) -> None:
    names = command(*"abcde")
    draws = [command(name, name) for name in ["SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER", "SPOP"]]
    draws += [(*words, count) for words in draws for count in (b"2", b"-2")][:-1]
    with nodes(tmp_path, {0: ["Conditions"]}) as ports, closing(Connection(ports[0])) as node:
        node.call("SADD", "SRANDMEMBER", *names)
        for name in names:
            node.call("HSET", "HRANDFIELD", name, 1)
            node.call("ZADD", "ZRANDMEMBER", 1, name)
        for words in draws:
            seen: set[bytes] = set()
            # A fair choice misses one of five members in so many draws less than once in 10^18.
            for _ in range(200):
                node.call("SADD", "SPOP", *names)
                seen.update(texts(node.call(*words)))
                if seen == set(names):
                    break
            assert seen == set(names), words


@pytest.mark.parametrize(
    ("name", "expected", "got"),
    [
        ("TTL", Reply(":", b"-1"), Reply(":", b"-2")),
        ("PTTL", Reply(":", b"5000"), Reply(":", b"6001")),
        ("GET", Reply("$-1"), Reply("$")),
        ("EXEC", Reply("*-1"), Reply("*")),
        ("SMEMBERS", Reply("~"), Reply("*")),
        ("ZSCORE", Reply(",", b"1"), Reply("$", b"1")),
        ("ZSCORE", Reply(",", b"1e+21"), Reply(",", b"1e21")),
        ("BLPOP", Reply("*-1"), Reply("$-1")),
        ("INCR", Reply("-", b"WRONGTYPE no"), Reply("-", b"ERR no")),
        ("INCR", Reply("-", b"ERR no"), Reply("-", b"ERR outcome unknown: timeout")),
    ],
)
def test_replies_that_look_alike_differ(name: str, expected: Reply, got: Reply) -> None:
    assert agree(command(name), expected, expected, 1)
    assert not agree(command(name), expected, got, 1)
