"""One channel of gRPC: how it is set up, and what it has shown of its connection.

Both flavours use the blocking channels. One of `grpc.aio` belongs to an event loop, and only that
loop can end its calls. So it could be closed neither before a fork nor after its loop.
Not here: sharing links, and giving them up (`_links`).
"""

from __future__ import annotations

import contextlib
import time
import weakref
from typing import Any, NamedTuple

import grpc
from google.protobuf.wrappers_pb2 import Int32Value, StringValue

from driftkv import _kv as kv
from driftkv._process import PROCESS
from driftkv._status import INTERRUPTED, Failure, from_status

CONNECT_TIMEOUT = 20.0

# The messages of `grpc.health.v1` have one field each, so these have the same encoding.
HealthRequest = StringValue
HealthReply = Int32Value

_KV = "/driftkv.v1.Kv/"
_UNARY: dict[str, tuple[str, Any, Any]] = {
    "Get": (_KV, kv.GetRequest, kv.GetReply),
    "Put": (_KV, kv.PutRequest, kv.PutReply),
    "Delete": (_KV, kv.DeleteRequest, kv.PutReply),
    "List": (_KV, kv.ListRequest, kv.ListReply),
    "Update": (_KV, kv.UpdateRequest, kv.MapReply),
    "GetMap": (_KV, kv.GetRequest, kv.MapReply),
    "GetRing": (_KV, kv.RingRequest, kv.RingReply),
    "Watch": (_KV, kv.WatchRequest, kv.WatchReply),
    "Check": ("/grpc.health.v1.Health/", HealthRequest, HealthReply),
}
_OPTIONS: list[tuple[str, Any]] = [
    ("grpc.max_receive_message_length", -1),
    # The retries of gRPC could not say `is_retry`.
    ("grpc.enable_retries", 0),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.enable_http_proxy", 0),
    # A new channel must dial anew, and not inherit the pauses of another.
    ("grpc.use_local_subchannel_pool", 1),
    # Despite its name, this is the time that opening a connection may take.
    ("grpc.min_reconnect_backoff_ms", int(CONNECT_TIMEOUT * 1000)),
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
]
# The CA of a cluster gives this name to its nodes, so any address of a node works.
_TLS_OPTIONS = [*_OPTIONS, ("grpc.ssl_target_name_override", "node.driftkv.internal")]


class Place(NamedTuple):
    """What a link is for. Lane 0 takes requests, and the others take watches."""

    address: str
    lane: int


class Link:
    """One channel and its calls. `Links` changes the counts and flags under its lock."""

    def __init__(self, place: Place, ca: bytes | None, is_for_gevent: bool) -> None:
        self.place = place
        self.ca = ca
        self.is_for_gevent = is_for_gevent
        self.opened_at = self.released_at = time.monotonic()
        self.answered_at = 0.0
        """When a server has last said anything here; 0 is never."""
        self.silence = 0.0
        """For how many seconds attempts have waited in vain since then."""
        self.user_count = 0
        self.is_on_trial = False
        """It was too slow to connect, and a health check waits for it."""
        self.is_spare = False
        """It has passed that check, and has not been used since."""
        self.is_closing = False
        self.is_closed = False
        # With this scheme, gRPC tries all addresses of a name, and waits 250 ms for each.
        target = f"dns:///{place.address}"
        channel = (
            grpc.insecure_channel(target, _OPTIONS)
            if ca is None
            else grpc.secure_channel(target, grpc.ssl_channel_credentials(ca), _TLS_OPTIONS)
        )
        self.close = weakref.finalize(self, _close, channel)
        """Cancels the calls, and waits for gRPC's thread. So no callback of gRPC may call it."""
        self.close.atexit = False
        self.unary: dict[str, Any] = {
            name: channel.unary_unary(service + name, asked.SerializeToString, reply.FromString)
            for name, (service, asked, reply) in _UNARY.items()
        }
        self.session: Any = channel.stream_stream(
            _KV + "Session", kv.SessionRequest.SerializeToString, kv.SessionReply.FromString
        )

    def probe(self, seconds: float) -> None:
        """Tells a slow node from a silent connection. An answer shows in `answered_at`."""

        def note(check: Any) -> None:
            # A proxy may not know the health check.
            if check.code() in (grpc.StatusCode.OK, grpc.StatusCode.UNIMPLEMENTED):
                self.answered_at, self.silence = time.monotonic(), 0.0

        # gRPC raises these if the channel has just been closed, or if Python is shutting down.
        with contextlib.suppress(ValueError, RuntimeError):
            self.unary["Check"].future(HealthRequest(), seconds).add_done_callback(note)

    def outcome(self, future: Any) -> Any:
        """The reply or the `Failure` of a unary call that has ended."""
        return future.result() if future.code() is grpc.StatusCode.OK else self.failure(future)

    def failure(self, call: Any) -> Failure:
        """Why a call has ended without its reply."""
        if self.is_closing and call.code() is grpc.StatusCode.CANCELLED:
            return INTERRUPTED
        address = self.place.address
        return from_status(address, call.code(), call.details(), call.trailing_metadata())


def _close(channel: grpc.Channel) -> None:
    channel.close()
    PROCESS.closed_at = time.monotonic()
