"""With the time-outs of docs/redis.md, each client outlives the death of its node's machine.

A writer increments the keys CLIENT:0, CLIENT:1 and so on, and prints `call N ok` or `call N failed`
for each. In Node.js, Go and Java, it does not wait for earlier calls, as in a busy server.
All writers run side by side. They need Linux, Java, PHP and Ruby.
"""

import os
import re
import shutil
import sys
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import count, takewhile
from pathlib import Path
from threading import Thread

import pytest
from dead_machine import DeadMachine
from harness import PATIENCE_SECONDS, run, started
from page import timeouts
from redis import Redis
from stores import nodes

HERE = Path(__file__).parent
RECOVERY_SECONDS_MAX = 45
LOST_CALL = 30
# So many calls use each connection of a pool.
CALLS_IN_A_ROW = 20

SOURCES = {
    "redis-py": "apps/writer.py",
    "redis-rb": "apps/writer.rb",
    **dict.fromkeys(["phpredis", "Predis"], "apps/writer.php"),
    **dict.fromkeys(["ioredis", "node-redis"], "express/writer.js"),
    **dict.fromkeys(["Jedis", "Lettuce"], "spring/Writer.java"),
    **dict.fromkeys(["go-redis", "valkey-go", "redigo", "radix"], "writer/main.go"),
}
STUCK = [
    "ioredis by default",
    "node-redis by default",
    "node-redis with socketTimeout",
    "Lettuce with a time-out for commands",
    "radix by default",
]
REPEATING = [
    "ioredis with socketTimeout",
    "go-redis by default",
    "redis-py without a URL",
]


@dataclass
class Outcome:
    has_recovered: bool
    times_applied: int
    """How often the increment whose reply was lost has counted."""
    log: Path


Outcomes = dict[str, Future[Outcome]]


def commands(folder: Path) -> dict[str, list[str]]:
    """Installs the clients, and returns the command for each suffix of a source."""
    node = shutil.which("node", path=run([HERE / "express/install"], HERE, os.environ).strip())
    classes = run([HERE / "spring/install"], HERE, os.environ).strip()
    run(["go", "build", "-buildvcs=false", "-o", folder / "writer", "."], HERE / "writer")
    return {
        ".py": [sys.executable, "apps/writer.py"],
        ".rb": ["ruby", "apps/writer.rb"],
        ".php": ["php", "apps/writer.php"],
        ".js": [str(node), "express/writer.js"],
        ".java": ["java", "-XX:TieredStopAtLevel=1", "-cp", classes, "site.Writer"],
        ".go": [str(folder / "writer")],
    }


def has_recovered(log: Path) -> bool:
    """Whether the latest calls have succeeded, and no call before them still hangs."""
    results = dict(re.findall(r"call (\d+) (ok|failed)", log.read_text()))
    ended = list(takewhile(bool, (results.get(str(call)) for call in count())))
    is_current = len(results) - len(ended) < CALLS_IN_A_ROW
    return is_current and ended[LOST_CALL:][-CALLS_IN_A_ROW:] == ["ok"] * CALLS_IN_A_ROW


def lose_machine(name: str, command: list[str], ports: list[int], log: Path) -> Outcome:
    key = f"{name}:{LOST_CALL}"
    with DeadMachine(ports, key) as machine, ExitStack() as stack:
        Thread(target=machine.serve_forever).start()
        stack.callback(machine.shutdown)
        writer = stack.enter_context(started([*command, name, str(machine.port)], HERE, log))
        assert machine.died.wait(2 * PATIENCE_SECONDS), log.read_text()
        deadline = time.monotonic() + RECOVERY_SECONDS_MAX
        while not (is_well := has_recovered(log)) and time.monotonic() < deadline:
            time.sleep(0.2)
        assert writer.process.poll() is None, log.read_text()
        print(
            f"{name}: {deadline - time.monotonic():.0f} s to spare" if is_well else f"{name}: stuck"
        )
    with Redis("127.0.0.1", ports[0]) as redis:
        return Outcome(is_well, int(redis.get(key) or 0), log)


@pytest.fixture(scope="module")
def outcomes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Outcomes]:
    def outcome(name: str) -> Outcome:
        command = by_suffix[Path(SOURCES[name.split()[0]]).suffix]
        return lose_machine(name, command, ports, folder / f"{name}.log")

    folder, names = tmp_path_factory.mktemp("timeouts"), [*SOURCES, *STUCK, *REPEATING]
    by_suffix = commands(folder)
    with nodes(folder, {0: ["Counters"]}) as ports, ThreadPoolExecutor(len(names)) as threads:
        yield {name: threads.submit(outcome, name) for name in names}


def test_the_writers_have_the_settings_of_the_manual() -> None:
    assert timeouts().keys() == SOURCES.keys()
    for client, settings in timeouts().items():
        source = "".join((HERE / SOURCES[client]).read_text().split())
        assert settings, client
        assert [it for it in settings if "".join(it.split()) not in source] == []


@pytest.mark.parametrize("name", SOURCES)
def test_a_client_writes_again_and_repeats_nothing(name: str, outcomes: Outcomes) -> None:
    outcome = outcomes[name].result()
    assert (outcome.has_recovered, outcome.times_applied) == (True, 1), outcome.log.read_text()


@pytest.mark.parametrize("name", STUCK)
def test_other_settings_keep_the_dead_connection(name: str, outcomes: Outcomes) -> None:
    assert not outcomes[name].result().has_recovered


@pytest.mark.parametrize("name", REPEATING)
def test_other_settings_count_twice_without_an_error(name: str, outcomes: Outcomes) -> None:
    outcome = outcomes[name].result()
    assert outcome.times_applied == 2
    assert f"call {LOST_CALL} ok" in outcome.log.read_text()
