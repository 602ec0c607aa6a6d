"""The connections of one transport: how they are set up, shared and given up.

Invariant: a connection is not closed under a request. It is retired, and its last user closes it.
Chores do not count as users, so closing a connection ends them.
"""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Callable, Container
from typing import Any, Generic, TypeVar

import grpc

from driftkv import _kv as kv

Channel = TypeVar("Channel", grpc.Channel, grpc.aio.Channel)

_SERVICE = "/driftkv.v1.Kv/"
_UNARY: dict[str, tuple[Any, Any]] = {
    "Get": (kv.GetRequest, kv.GetReply),
    "Put": (kv.PutRequest, kv.PutReply),
    "Delete": (kv.DeleteRequest, kv.PutReply),
    "List": (kv.ListRequest, kv.ListReply),
    "Update": (kv.UpdateRequest, kv.MapReply),
    "GetMap": (kv.GetRequest, kv.MapReply),
    "GetRing": (kv.RingRequest, kv.RingReply),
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
    ("grpc.min_reconnect_backoff_ms", 2_000),
    ("grpc.keepalive_time_ms", 10_000),
    ("grpc.keepalive_timeout_ms", 5_000),
    ("grpc.http2.ping_timeout_ms", 5_000),
    ("grpc.keepalive_permit_without_calls", 1),
    ("grpc.http2.max_pings_without_data", 0),
]
# The CA of a cluster gives this name to its nodes, so any address of a node works.
_TLS_OPTIONS = [*_OPTIONS, ("grpc.ssl_target_name_override", "node.driftkv.internal")]
# An address that refuses connections is dialled at most this often.
_DIAL_EVERY = 0.1
# The id of the process that has opened a link, which a fork passes on.
_OPENED_IN: set[int] = set()


def is_forked() -> bool:
    """Whether this process has inherited a running gRPC. It would then hang now and then."""
    return bool(_OPENED_IN) and os.getpid() not in _OPENED_IN


def refuse_if_forked() -> None:
    if is_forked():
        raise RuntimeError(
            "this process was forked after a call of driftkv, and gRPC would hang now and then; "
            "fork before the first call, or give multiprocessing the start method 'spawn'"
        )


class Link(Generic[Channel]):
    """One channel and its calls. `flavour` is the module `grpc` or `grpc.aio`."""

    def __init__(self, flavour: Any, address: str, ca: bytes | None) -> None:
        _OPENED_IN.add(os.getpid())
        self.address = address
        self.ca = ca
        self.opened_at = time.monotonic()
        self.user_count = 0
        self.is_retired = False
        target = f"dns:///{address}"
        self.channel: Channel = (
            flavour.insecure_channel(target, _OPTIONS)
            if ca is None
            else flavour.secure_channel(target, grpc.ssl_channel_credentials(ca), _TLS_OPTIONS)
        )
        self.unary: dict[str, Callable[..., Any]] = {
            name: self.channel.unary_unary(
                _SERVICE + name, asked.SerializeToString, reply.FromString
            )
            for name, (asked, reply) in _UNARY.items()
        }
        self.session: Callable[..., Any] = self.channel.stream_stream(
            _SERVICE + "Session", kv.SessionRequest.SerializeToString, kv.SessionReply.FromString
        )


class Links(Generic[Channel]):
    """At most one link for each address. The transport closes what appears in `unused`."""

    def __init__(self, flavour: Any) -> None:
        self._flavour = flavour
        self._lock = threading.Lock()
        self._links: dict[str, Link[Channel]] = {}
        self._chore_count = 0
        self.is_closed = False
        self.unused: list[Channel] = []

    def acquire(self, address: str, ca: bytes | None, is_user: bool) -> Link[Channel] | None:
        """The link to `address`, unless all have been closed."""
        with self._lock:
            link = self._links.get(address)
            if link is None or link.ca != ca:
                if self.is_closed:
                    return None
                if link is not None:
                    self._retire(link)
                link = self._links[address] = Link(self._flavour, address, ca)
            link.user_count += is_user
            return link

    def release(self, link: Link[Channel], is_user: bool, is_unconnected: bool) -> None:
        """Ends one use. A channel without a connection is replaced, as it would wait too long."""
        with self._lock:
            link.user_count -= is_user
            if link.is_retired:
                if is_user and link.user_count == 0:
                    self.unused.append(link.channel)
            elif is_unconnected and time.monotonic() - link.opened_at >= _DIAL_EVERY:
                self._retire(link)

    def begin_chore(self) -> None:
        with self._lock:
            self._chore_count += 1

    def end_chore(self, wanted: Container[str]) -> None:
        """The last chore gives up the links that the ring has no use for."""
        with self._lock:
            self._chore_count -= 1
            if self._chore_count == 0:
                for link in [link for link in self._links.values() if link.address not in wanted]:
                    self._retire(link)

    def close(self) -> None:
        with self._lock:
            self.is_closed = True
            for link in list(self._links.values()):
                self._retire(link)

    def take_unused(self) -> list[Channel]:
        with self._lock:
            unused, self.unused = self.unused, []
            return unused

    def _retire(self, link: Link[Channel]) -> None:
        del self._links[link.address]
        link.is_retired = True
        if link.user_count == 0:
            self.unused.append(link.channel)
