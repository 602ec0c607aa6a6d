"""A node in this process, for what only real gRPC shows. The shared scenarios use real nodes."""

from __future__ import annotations

import queue
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
import pytest

from driftkv import _kv as kv

PATIENCE = 60


class Node:
    """Answers a get with its key. It holds the key `held` until `release` is set."""

    def __init__(self) -> None:
        self.address = ""
        self.traceparents: list[str | None] = []
        self.held: queue.Queue[threading.Event] = queue.Queue()
        """Each request that is held, as the event of its end."""
        self.release = threading.Event()

    def get(self, request: kv.GetRequest, context: Any) -> kv.GetReply:
        self.traceparents.append(dict(context.invocation_metadata()).get("traceparent"))
        if request.key == b"held":
            ended = threading.Event()
            context.add_callback(ended.set)
            self.held.put(ended)
            self.release.wait()
        value = b"x" * (5 << 20) if request.key == b"large" else request.key
        return kv.GetReply(siblings=[kv.Sibling(value=value)])

    def put(self, _request: kv.PutRequest, _context: Any) -> kv.PutReply:
        return kv.PutReply()

    def session(
        self, requests: Iterator[kv.SessionRequest], context: Any
    ) -> Iterator[kv.SessionReply]:
        for request in requests:
            yield kv.SessionReply(id=request.id, get=self.get(request.get, context))

    def ring(self, _request: kv.RingRequest, _context: Any) -> kv.RingReply:
        """Is held too, so that every test has a chore under way and shows that nobody waits."""
        self.release.wait()
        return kv.RingReply()


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    unary, stream = grpc.unary_unary_rpc_method_handler, grpc.stream_stream_rpc_method_handler
    handlers: dict[str, Any] = {
        "Get": unary(node.get, kv.GetRequest.FromString, kv.GetReply.SerializeToString),
        "Put": unary(node.put, kv.PutRequest.FromString, kv.PutReply.SerializeToString),
        "GetRing": unary(node.ring, kv.RingRequest.FromString, kv.RingReply.SerializeToString),
        "Session": stream(
            node.session, kv.SessionRequest.FromString, kv.SessionReply.SerializeToString
        ),
    }
    with ThreadPoolExecutor(64) as pool:
        server = grpc.server(
            pool, [grpc.method_handlers_generic_handler("driftkv.v1.Kv", handlers)]
        )
        node.address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        yield node
        node.release.set()
        server.stop(None).wait()
