"""Random sequences of all commands get the same replies from three nodes as from Valkey.

REDIS_SEQUENCES=N runs so many in each mode (default 300), and REDIS_SEED=N names the first seed.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from comparison import DATABASES, agree, compare
from harness import ROOT
from resp import Reply, command
from stores import ALL_ALLOWANCES, nodes, valkey
from test_pubsub import COMMANDS as PUBSUB_COMMANDS

COUNT_DEFAULT = 300
FIRST = int(os.environ.get("REDIS_SEED", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("REDIS_SEQUENCES", COUNT_DEFAULT)))
# Valkey then scans each hash and set in one page, as we do.
OPTIONS = ["--hash-max-listpack-value", "1000", "--set-max-listpack-value", "1000"]
OPTIONS += ["--databases", str(len(DATABASES)), "--extended-redis-compatibility", "yes"]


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


@pytest.mark.parametrize("names", [("INCRBY", "DECRBY"), ("TTL", "PTTL"), ("HKEYS", "HVALS")])
def test_a_server_that_confuses_two_commands_is_found_with_a_short_sequence(
    names: tuple[str, str], reference: int, tmp_path: Path
) -> None:
    swap = [(names[0], "SPARE"), (names[1], names[0]), ("SPARE", names[1])]
    renames = [word for pair in swap for word in ["--rename-command", *pair]]
    with valkey(tmp_path, *OPTIONS, *renames) as confused:
        outcome = compare(reference, [confused], range(COUNT_DEFAULT), has_leader=True)
    assert min(len(found.sequence.steps) for found in outcome.differences) <= 2


@pytest.mark.parametrize(
    ("name", "expected", "got"),
    [
        ("TTL", Reply(":", b"-1"), Reply(":", b"-2")),
        ("PTTL", Reply(":", b"5000"), Reply(":", b"6001")),
        ("GET", Reply("$-1"), Reply("$")),
        ("EXEC", Reply("*-1"), Reply("*")),
        ("SMEMBERS", Reply("~"), Reply("*")),
        ("INCR", Reply("-", b"WRONGTYPE no"), Reply("-", b"ERR no")),
        ("INCR", Reply("-", b"ERR no"), Reply("-", b"ERR outcome unknown: timeout")),
    ],
)
def test_replies_that_look_alike_differ(name: str, expected: Reply, got: Reply) -> None:
    assert agree(command(name), expected, expected, 1)
    assert not agree(command(name), expected, got, 1)
