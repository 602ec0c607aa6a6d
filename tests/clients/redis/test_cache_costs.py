"""Prints what eviction costs, each figure beside its counterpart in the same run.

CACHE_KEYS is the target (100000). Use optimised programs, with DRIFTKV_BIN.
"""

import csv
import os
import random
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple
from urllib.request import ProxyHandler, build_opener

from harness import PATIENCE_SECONDS, ROOT, run
from redis import Redis
from stores import METRICS_OFFSET, REDIS_OFFSET, node_pid, nodes, valkey, valkey_programs

KEYS = int(os.environ.get("CACHE_KEYS", "100000"))
LAP_KEYS = min(KEYS, 500_000)
OTHER_KEYS = LAP_KEYS // 80
VALUE_BYTES = 256


class Lap(NamedTuple):
    p99_ms: float
    fills: list[float]


@contextmanager
def cluster(folder: Path, target: int | None) -> Iterator[list[int]]:
    folder.mkdir()
    buckets = [{"name": "db0", "evictAbove": {"keys": target}}] if target else []
    with nodes(folder, {0: [], 1: []}, buckets=buckets) as ports:
        yield ports


def metric(port: int, pattern: str) -> float:
    url = f"http://127.0.0.1:{port - REDIS_OFFSET + METRICS_OFFSET}/metrics"
    with build_opener(ProxyHandler({})).open(url, timeout=PATIENCE_SECONDS) as page:
        found = re.findall(rf"^driftkv_{pattern} (\S+)$", page.read().decode(), re.MULTILINE)
    assert found, pattern
    return sum(map(float, found))


def process_figure(ports: list[int], *places: int) -> int:
    """The sum of these fields of /proc/PID/stat, over all nodes."""
    stats = [Path(f"/proc/{node_pid(port)}/stat").read_text().split() for port in ports]
    return sum(int(stat[place]) for stat in stats for place in places)


def write(port: int, database: int, count: int, connections: int) -> float:
    """Sets new keys at full speed, and returns the p99 in milliseconds."""
    words = f"-p {port} --dbnum {database} -n {count} -c {connections} -d {VALUE_BYTES}"
    words += " -t set -r 2000000000 --csv"
    lines = run([valkey_programs() / "valkey-benchmark", *words.split()], ROOT).splitlines()
    return float(next(csv.DictReader(lines[-2:]))["p99_latency_ms"])


def lap(ports: list[int]) -> Lap:
    """Writes to the cache, while one connection writes to another bucket."""
    fills = []
    with ThreadPoolExecutor(2) as threads:
        writing = threads.submit(write, ports[0], 0, LAP_KEYS, 64)
        other = threads.submit(write, ports[1], 1, OTHER_KEYS, 1)
        while wait([writing], timeout=0.25).not_done:
            fills.append(metric(ports[0], "cache_used_ratio"))
        writing.result()
    return Lap(other.result(), fills)


def cpu_us(ports: list[int]) -> float:
    return process_figure(ports, 13, 14) * 1e6 / os.sysconf("SC_CLK_TCK")


def test_a_writer_at_full_speed(tmp_path: Path) -> None:
    with cluster(tmp_path / "plain", None) as plain, cluster(tmp_path / "cache", KEYS) as cache:
        for ports in cache, plain:
            write(ports[0], 0, KEYS * 5 // 4, 64)
        for _ in range(3):
            # A sweep goes on during the other cluster's lap, so both laps count for both clusters.
            our_start, their_start = cpu_us(cache), cpu_us(plain)
            ours, theirs = lap(cache), lap(plain)
            our_us, their_us = cpu_us(cache) - our_start, cpu_us(plain) - their_start
            memory = process_figure(cache[:1], 23) * os.sysconf("SC_PAGESIZE") >> 20
            disk = int(metric(cache[0], r"log_bytes\S+")) >> 20
            print(
                f"processor time {our_us / their_us:.2f}",
                f"of {their_us / (LAP_KEYS + OTHER_KEYS):.0f} us,",
                f"p99 elsewhere {ours.p99_ms / theirs.p99_ms:.2f} of {theirs.p99_ms:.0f} ms,",
                f"size {min(ours.fills):.2f} to {max(ours.fills):.2f} targets,",
                f"a node has {memory} MiB in memory and {disk} MiB on disk",
            )
            assert max(ours.fills) < 2
        evicted = sum(metric(port, "cache_evicted_keys_total") for port in cache)
        for name, ports in ("with", cache), ("without", plain):
            pushed = sum(metric(port, 'repairs_total.kind="anti_entropy".') for port in ports)
            print(f"{name} eviction, anti-entropy sent {pushed / evicted:.1%} of the evicted count")


def steady_p99_ms(ports: list[int], name: str) -> float:
    """Writes a tenth of the target a minute, for one cycle of eviction. Times another bucket."""
    cache, other = Redis("127.0.0.1", ports[0]), Redis("127.0.0.1", ports[1], db=1)
    began, written, seconds = time.monotonic(), 0, []
    while written < KEYS // 8:
        due, writes = int((time.monotonic() - began) * KEYS / 600), cache.pipeline(False)
        for number in range(written, due):
            writes.set(f"{name}{number}", "v" * VALUE_BYTES)
        writes.execute()
        written, sent = due, time.monotonic()
        other.set(f"session{written % 1_000}", "v" * VALUE_BYTES)
        seconds.append(time.monotonic() - sent)
    return sorted(seconds)[len(seconds) * 99 // 100] * 1_000


def test_another_bucket_beside_a_steady_writer(tmp_path: Path) -> None:
    with cluster(tmp_path / "plain", None) as plain, cluster(tmp_path / "cache", KEYS) as cache:
        for ports in plain, cache:
            write(ports[0], 0, KEYS * 99 // 100, 64)
        for name in "first", "second":
            theirs, ours = steady_p99_ms(plain, name), steady_p99_ms(cache, name)
            evicted = metric(cache[0], "cache_evicted_keys_total")
            print(f"p99 elsewhere {ours / theirs:.2f} of {theirs:.1f} ms, {evicted:.0f} evicted")
            assert evicted > KEYS / 10


def hit_rate(client: Redis, trace: list[int]) -> tuple[float, int]:
    """Reads, and writes after each miss. Returns the hits after the first third, and the size."""
    hits, sizes = [], []
    for first in range(0, len(trace), 50):
        keys = [f"key{number}" for number in trace[first : first + 50]]
        values, writes = client.mget(keys), client.pipeline(transaction=False)
        for key, value in zip(keys, values, strict=True):
            hits.append(value is not None)
            if value is None:
                writes.set(key, "v" * VALUE_BYTES)
        writes.execute()
        if first % 5_000 == 0:
            sizes.append(client.info("memory").get("cache_keys") or client.dbsize())
    hits, sizes = hits[len(hits) // 3 :], sizes[len(sizes) // 3 :]
    return sum(hits) / len(hits), sum(sizes) // len(sizes)


def test_the_hit_rate_beside_valkeys_lru(tmp_path: Path) -> None:
    weights = [rank**-0.99 for rank in range(1, 50_001)]
    trace = random.Random(0).choices(range(len(weights)), weights, k=90_000)
    with valkey(tmp_path, "--maxmemory", "3mb", "--maxmemory-policy", "allkeys-lru") as port:
        theirs, room = hit_rate(Redis("127.0.0.1", port), trace)
    with cluster(tmp_path / "cache", room) as ports:
        ours, size = hit_rate(Redis("127.0.0.1", ports[0]), trace)
    print(f"Valkey hits {theirs:.1%} with {room} keys, and driftkv {ours:.1%} with {size}")
    assert ours > theirs * 0.8
