"""Runs two linked regions of three nodes each, and cuts the link between them."""

import json
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from harness import PATIENCE_SECONDS, claimed_ports, cluster, environment, eventually, run
from page import ALLOWANCES
from stores import REDIS_OFFSET

# The place of each in this list is the number of its database, which is shared.
SOFTWARE = [
    "Django's sessions",
    "Flask-Session",
    "connect-redis",
    "Flask-Limiter",
    "express-rate-limit",
]
SHARED_BUCKET = "carts"
# A write that does not wait is not yet in the other region when it returns.
DELAY = "100ms"
# `driftkv up` puts the ports of two regions so far apart.
PORTS_STRIDE = 100
CUT = "{for: 10m, faults: [{kind: region-cut, region: us}]}"


@dataclass(frozen=True)
class Region:
    name: str
    other: str
    folder: Path
    base_port: int

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.base_port}"

    @property
    def redis_ports(self) -> list[int]:
        return [self.base_port + 10 * node + REDIS_OFFSET for node in range(3)]

    def manifest(self) -> str:
        databases = [
            {"number": at, "bucket": f"db{at}", "allow": [*ALLOWANCES[software], "PerRegion"]}
            for at, software in enumerate(SOFTWARE)
        ]
        buckets = [SHARED_BUCKET, *(database["bucket"] for database in databases)]
        spec = {
            "replicas": 3,
            "partitions": 8,
            "allowFaults": True,
            "region": self.name,
            # `driftkv up` replaces the address of a region in the same file.
            "regions": [{"name": self.other, "address": self.address}],
            "buckets": [{"name": name, "regions": [self.other]} for name in buckets],
            "redis": {"databases": databases},
        }
        head = {"apiVersion": "driftkv.io/v1alpha1", "kind": "KVCluster"}
        return json.dumps(head | {"metadata": {"name": self.name}, "spec": spec})

    def command(self, *words: str) -> list[str]:
        return ["driftkv", *words, f"--data={self.folder / '.driftkv' / self.name}"]

    def run(self, *words: str) -> str:
        return run(self.command(*words), self.folder)

    def drain(self) -> None:
        self.run("region", "wait", self.other, f"--timeout={PATIENCE_SECONDS}s")

    def is_linked(self) -> bool:
        words = self.command("put", "-b", SHARED_BUCKET, self.name, "up", "--wait-for", self.other)
        return subprocess.run(words, env=environment(), capture_output=True).returncode == 0


@dataclass(frozen=True)
class Regions:
    eu: Region
    us: Region

    def settle(self) -> None:
        """Waits until each region has all that the other has acknowledged."""
        with ThreadPoolExecutor() as threads:
            list(threads.map(Region.drain, (self.eu, self.us)))

    @contextmanager
    def cut(self) -> Iterator[None]:
        """The regions have settled when the cut begins, and again after it."""
        self.settle()
        (self.eu.folder / "cut.yaml").write_text(CUT)
        self.eu.run("chaos", "apply", "--file=cut.yaml", f"--id={uuid4().hex}")
        try:
            yield
        finally:
            self.eu.run("chaos", "clear")
        self.settle()


@contextmanager
def two_regions(folder: Path) -> Iterator[Regions]:
    with claimed_ports(blocks=3) as base:
        eu, us = Region("eu", "us", folder, base), Region("us", "eu", folder, base + PORTS_STRIDE)
        manifests = f"{eu.manifest()}\n---\n{us.manifest()}\n"
        with cluster(manifests, folder, base, f"--region-delay={DELAY}"):
            eventually("the regions are linked", lambda: eu.is_linked() and us.is_linked())
            yield Regions(eu, us)
