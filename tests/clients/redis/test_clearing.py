"""FLUSHDB and Spring's clear() remove 200,000 keys in bounded memory, and end only afterwards."""

import os
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness import COMMAND_SECONDS_MAX, run
from page import ALLOWANCES
from redis import Redis
from stores import node_pid, nodes

HERE = Path(__file__).parent
KEYS, STEP = 200_000, 1_000
GROWTH_MIB_MAX = 64


def client(port: int) -> Redis:
    return Redis.from_url(f"redis://127.0.0.1:{port}", socket_timeout=COMMAND_SECONDS_MAX)


@pytest.fixture
def filled(tmp_path: Path) -> Iterator[list[int]]:
    def fill(first: int) -> None:
        with client(ports[first // STEP % 3]) as redis:
            redis.mset({f"pages::{number}": "page" for number in range(first, first + STEP)})

    with nodes(tmp_path, {0: [*ALLOWANCES["Spring Cache"], "ManyKeys"]}) as ports:
        with ThreadPoolExecutor(3) as threads:
            list(threads.map(fill, range(0, KEYS, STEP)))
        yield ports


def peak_mib(port: int) -> int:
    status = Path(f"/proc/{node_pid(port)}/status").read_text()
    return int(re.findall(r"VmHWM:\s*(\d+)", status)[0]) // 1024


@contextmanager
def bounded_memory(ports: list[int]) -> Iterator[None]:
    before, began = {port: peak_mib(port) for port in ports}, time.monotonic()
    yield
    growth = max(peak_mib(port) - before[port] for port in ports)
    print(f"{time.monotonic() - began:.0f} s, and the peak memory of a node grew by {growth} MiB")
    assert growth < GROWTH_MIB_MAX


def test_flushdb_replies_when_all_keys_are_gone(filled: list[int]) -> None:
    with bounded_memory(filled):
        assert client(filled[0]).flushdb()
    assert client(filled[1]).dbsize() == 0


def test_spring_clears_its_cache_with_the_strategy_that_the_error_names(filled: list[int]) -> None:
    classes = run([HERE / "spring/install"], HERE, os.environ).strip()
    clear = ["java", "-cp", classes, "site.ClearCache", f"redis://127.0.0.1:{filled[0]}"]
    client(filled[0]).set("other::1", "stays")
    assert re.search(r"LIMIT .*BatchStrategies\.scan\(1000\)", run([*clear, "default"], HERE))
    with bounded_memory(filled):
        assert "cleared" in run([*clear, "scan"], HERE).splitlines()
    assert client(filled[1]).keys() == [b"other::1"]
