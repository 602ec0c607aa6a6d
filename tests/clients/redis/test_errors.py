"""The commands that only Valkey has fail with a code, and scripts get the results of Valkey."""

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from comparison import essence
from harness import run
from lua import LIBRARY_CALLS
from resp import Connection, command
from stores import ALL_ALLOWANCES, nodes, valkey

Pair = tuple[Connection, Connection]


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[Pair]:
    """A connection to Valkey, and one to a node."""
    with (
        valkey(tmp_path) as port,
        nodes(tmp_path, {0: ALL_ALLOWANCES}) as ports,
        closing(Connection(port)) as theirs,
        closing(Connection(ports[0])) as ours,
    ):
        yield theirs, ours


def test_each_missing_command_is_counted_by_name_and_only_probes_keep_err(
    pair: Pair, tmp_path: Path
) -> None:
    theirs, ours = ({it.text.decode() for it in end.call("COMMAND", "LIST").items} for end in pair)
    missing = [name.upper() for name in theirs - ours if "|" not in name]
    words = {name: pair[1].call(name).text.split()[0] for name in missing}
    status = json.loads(run(["driftkv", "status", "--output=json"], tmp_path))
    codes = {"probe": b"ERR", "unsupported": b"UNSUPPORTED"}
    errors = status["nodes"][0]["redisErrors"]
    assert {it["name"]: codes.get(it["reason"]) for it in errors} == words
    assert (words["XADD"], words["CLUSTER"]) == (b"UNSUPPORTED", b"ERR")


def test_the_libraries_of_scripts_give_the_results_of_valkey(pair: Pair) -> None:
    calls = [command("EVAL", script, 1, "key") for script in LIBRARY_CALLS]
    theirs, ours = ({it[1]: essence(it, end.call(*it)) for it in calls} for end in pair)
    assert ours == theirs
