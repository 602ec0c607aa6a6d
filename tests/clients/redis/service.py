"""Three nodes behind one address, which restart one by one as docs/standalone.md describes.

A test can also kill a node, or cut it off.
"""

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from uuid import uuid4

from harness import PATIENCE_SECONDS, environment, eventually, run
from proxy import Proxy, Store, spreading
from stores import node_pid, nodes


@dataclass
class Service:
    folder: Path
    ports: list[int]
    proxy: Proxy
    refused: set[str] = field(default_factory=set)
    """The commands, limits and allowances that the status has named, apart from probes."""

    @property
    def url(self) -> str:
        return Store(self.proxy, 0).url

    def repeat_through_restarts(self, work: Callable[[], object]) -> None:
        """Repeats the work while each node restarts, and does it before and after that too."""
        with ThreadPoolExecutor(1) as thread:
            work()
            for port in self.ports:
                restart = thread.submit(self.restart, port)
                while not restart.done():
                    work()
                restart.result()
                work()

    def restart(self, port: int, by: signal.Signals = signal.SIGTERM) -> None:
        # A node forgets its counts when it stops.
        self.note_refusals()
        before = sum(node["boot"] for node in self.status())
        self.proxy.unready.add(port)
        # `driftkv up` starts it again.
        os.kill(node_pid(port), by)

        def has_returned() -> bool:
            now = self.status()
            return sum(node["boot"] for node in now) > before and self.is_healed(now)

        eventually(
            f"the node at port {port} has restarted, and has all that it missed", has_returned
        )
        self.proxy.unready.remove(port)

    @contextmanager
    def cut_off(self, port: int) -> Iterator[None]:
        """Clients still reach the node. It needs `allowFaults`, and does not wait for healing."""
        others = [f"demo-{at}" for at in range(len(self.ports))]
        alone = others.pop(self.ports.index(port))
        plan = {"for": "10m", "faults": [{"kind": "partition", "groups": [[alone], others]}]}
        (self.folder / "cut.yaml").write_text(json.dumps(plan))
        run(["driftkv", "chaos", "apply", "--file=cut.yaml", f"--id={uuid4().hex}"], self.folder)
        try:
            yield
        finally:
            run(["driftkv", "chaos", "clear"], self.folder)

    def is_healed(self, status: list[dict[str, Any]]) -> bool:
        return len(status) == len(self.ports) and all(map(is_well, status))

    def status(self) -> list[dict[str, Any]]:
        """What each node that answers says about itself."""
        done = subprocess.run(
            ["driftkv", "status", "--output=json"],
            cwd=self.folder,
            env=environment(),
            capture_output=True,
            timeout=PATIENCE_SECONDS,
        )
        return [
            node for node in json.loads(done.stdout or "{}").get("nodes", []) if "state" in node
        ]

    def note_refusals(self) -> None:
        for node in self.status():
            self.refused |= {it["name"] for it in node["redisErrors"] if it["reason"] != "probe"}
            self.refused |= {it["allowance"] for it in node["redisRefusals"]}


def is_well(node: dict[str, Any]) -> bool:
    has_hints = any(it["hints"] for it in node["hints"])
    reaches_all = all(peer["isReachable"] for peer in node["peers"])
    return node["state"] == "serving" and reaches_all and not has_hints


@contextmanager
def serving_database(folder: Path, allow: list[str], **spec: object) -> Iterator[Service]:
    """Libraries hide errors, so this fails at its end if a node has refused a command."""
    with nodes(folder, {0: allow}, **spec) as ports, spreading(ports) as proxy:
        service = Service(folder, ports, proxy)
        try:
            yield service
        finally:
            service.note_refusals()
            assert not service.refused, f"the nodes have refused {service.refused}"
