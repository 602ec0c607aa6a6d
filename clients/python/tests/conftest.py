"""A node in this process, for what only real gRPC shows. The shared scenarios use real nodes."""

from __future__ import annotations

import inspect
import os
import queue
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest

import driftkv
from driftkv import _kv as kv

PATIENCE = 60


class Node:
    """Answers a get with its key. It holds the key `held` until `release` is set.

    All watches see one number, which `change` raises.
    """

    def __init__(self) -> None:
        self.address = ""
        self.traceparents: list[str | None] = []
        self.held: queue.Queue[threading.Event] = queue.Queue()
        """Each request that is held, as the event of its end."""
        self.release = threading.Event()
        self.connections: list[str] = []
        """The connection of each get."""
        self.watches: list[str] = []
        """The connection of each watch that waits now."""
        self.check_count = 0
        self._number = 0
        self._changed = threading.Condition()

    def change(self) -> None:
        with self._changed:
            self._number += 1
            self._changed.notify_all()

    def watch(self, request: kv.WatchRequest, context: Any) -> kv.WatchReply:
        def wake() -> None:
            with self._changed:
                self._changed.notify_all()

        context.add_callback(wake)
        connection = context.peer()
        with self._changed:
            while request.since == b"%d" % self._number and context.is_active():
                self.watches.append(connection)
                self._changed.wait()
                self.watches.remove(connection)
            text = b"%d" % self._number
            entries = [kv.Entry(count=self._number), kv.Entry(name=text, value=b"")]
        if request.is_map:
            return kv.WatchReply(map=kv.MapReply(entries=entries), is_changed=True, bookmark=text)
        read = kv.GetReply(siblings=[kv.Sibling(value=text)])
        return kv.WatchReply(get=read, is_changed=True, bookmark=text)

    def await_watches(self, count: int) -> None:
        eventually(f"{count} watches wait", lambda: len(self.watches) == count)

    def get(self, request: kv.GetRequest, context: Any) -> kv.GetReply:
        self.traceparents.append(dict(context.invocation_metadata()).get("traceparent"))
        self.connections.append(context.peer())
        if request.key == b"held":
            ended = threading.Event()
            context.add_callback(ended.set)
            self.held.put(ended)
            self.release.wait()
        value = b"x" * (5 << 20) if request.key == b"large" else request.key
        return kv.GetReply(siblings=[kv.Sibling(value=value)])

    def put(self, _request: kv.PutRequest, _context: Any) -> kv.PutReply:
        return kv.PutReply()

    def check(self, _request: bytes, _context: Any) -> bytes:
        self.check_count += 1
        return b""

    def session(
        self, requests: Iterator[kv.SessionRequest], context: Any
    ) -> Iterator[kv.SessionReply]:
        context.send_initial_metadata(())
        for request in requests:
            get = kv.GetRequest(key=request.put.key) if request.HasField("put") else request.get
            yield kv.SessionReply(id=request.id, get=self.get(get, context))

    def ring(self, _request: kv.RingRequest, _context: Any) -> kv.RingReply:
        """Is held too, so that every test has a chore under way and shows that nobody waits."""
        self.release.wait()
        return kv.RingReply()


def eventually(what: str, is_so: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not is_so():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.005)


def start(node: Node, program: str, **variables: str) -> subprocess.Popen[str]:
    """Runs a program, in which `NODE` has the arguments of `connect`."""
    prelude = (
        f"import asyncio, driftkv, os\nNODE = dict(address={node.address!r}, timeout={PATIENCE})\n"
    )
    environment = {
        **os.environ,
        **variables,
        "PYTHONPATH": str(Path(driftkv.__file__).parent.parent),
    }
    command = [sys.executable, "-c", prelude + inspect.cleandoc(program)]
    pipe = subprocess.PIPE
    return subprocess.Popen(
        command, env=environment, stdin=pipe, stdout=pipe, stderr=pipe, text=True
    )


def finish(process: subprocess.Popen[str]) -> tuple[str, str, int]:
    with process:
        try:
            return (*process.communicate(timeout=PATIENCE), process.returncode)
        finally:
            process.kill()


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    unary, stream = grpc.unary_unary_rpc_method_handler, grpc.stream_stream_rpc_method_handler
    handlers: dict[str, Any] = {
        "Get": unary(node.get, kv.GetRequest.FromString, kv.GetReply.SerializeToString),
        "Put": unary(node.put, kv.PutRequest.FromString, kv.PutReply.SerializeToString),
        "GetRing": unary(node.ring, kv.RingRequest.FromString, kv.RingReply.SerializeToString),
        "Watch": unary(node.watch, kv.WatchRequest.FromString, kv.WatchReply.SerializeToString),
        "Session": stream(
            node.session, kv.SessionRequest.FromString, kv.SessionReply.SerializeToString
        ),
    }
    with ThreadPoolExecutor(256) as pool:
        service = grpc.method_handlers_generic_handler
        health = service("grpc.health.v1.Health", {"Check": unary(node.check)})
        server = grpc.server(pool, [service("driftkv.v1.Kv", handlers), health])
        node.address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        yield node
        node.release.set()
        server.stop(None).wait()
