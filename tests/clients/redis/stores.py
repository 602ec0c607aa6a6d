"""Starts the servers that the tests of the Redis API talk to: three nodes, or Valkey."""

import json
import os
import re
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

from harness import PATIENCE_SECONDS, ROOT, claimed_ports, cluster, run, started

ALL_ALLOWANCES = ["Counters", "Conditions", "Scripts", "ManyKeys"]
METRICS_OFFSET, REDIS_OFFSET = 3, 5


@cache
def valkey_programs() -> Path:
    return Path(run([ROOT / "tests/valkey"], ROOT, os.environ).strip())


@contextmanager
def valkey(folder: Path, *options: str) -> Iterator[int]:
    """Runs a Valkey without files, and gives its port."""
    with claimed_ports() as port:
        words = [str(valkey_programs() / "valkey-server"), "--bind", "127.0.0.1", "--save", ""]
        words += ["--port", str(port), *options]
        with started(words, folder, folder / f"valkey-{port}.log") as server:
            server.await_line("Ready to accept connections")
            yield port


@contextmanager
def nodes(folder: Path, allow: Mapping[int, list[str]], **spec: object) -> Iterator[list[int]]:
    """Runs three nodes with these databases, whose buckets are db0 and so on. Gives Redis ports."""
    databases = [{"number": at, "bucket": f"db{at}", "allow": it} for at, it in allow.items()]
    redis = {"errorCodes": True, "databases": databases}
    # A listing asks for each partition.
    spec = {"replicas": 3, "partitions": 8, "redis": redis} | spec
    head = {"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster", "metadata": {"name": "demo"}}
    with claimed_ports() as base, cluster(json.dumps(head | {"spec": spec}), folder, base):
        yield [base + 10 * node + REDIS_OFFSET for node in range(3)]


def node_pid(port: int) -> int:
    """The process that serves this Redis port."""
    return int(re.findall(r"process_id:(\d+)", cli("-p", str(port), "INFO", "server"))[0])


def refusals(ports: list[int], database: int) -> int:
    """How many commands these nodes have refused in this database for want of an allowance."""
    count = 0
    for port in ports:
        url = f"http://127.0.0.1:{port - REDIS_OFFSET + METRICS_OFFSET}/metrics"
        with build_opener(ProxyHandler({})).open(url, timeout=PATIENCE_SECONDS) as page:
            for line in page.read().decode().splitlines():
                is_ours = f'database="{database}"' in line
                if line.startswith("driftkv_redis_refusals_total") and is_ours:
                    count += int(line.split()[-1])
    return count


def cli(*words: str, given: str = "") -> str:
    """Returns what valkey-cli prints, with its errors."""
    return subprocess.run(
        [valkey_programs() / "valkey-cli", "--no-auth-warning", *words],
        input=given,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=PATIENCE_SECONDS,
    ).stdout
