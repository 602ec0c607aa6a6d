"""The calls on maps, of which counters and sets are views.

A counter is the count with the empty name, and the members of a set are empty fields.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from driftkv import _kv as kv
from driftkv._arguments import Data, Ttl, decode, encode, integer, refuse_single, ttl_ms
from driftkv._cluster import Scope
from driftkv._retry import send
from driftkv._steps import Steps
from driftkv._values import get_request, identify

_AMOUNT_MAX = 2**53


@dataclass(frozen=True)
class MapContent:
    """All that a map holds, in the order of the names. One name can be in both."""

    fields: dict[str, bytes]
    counts: dict[str, int]


def get(scope: Scope, key: bytes) -> Steps[MapContent]:
    is_eventual = scope.settings.mode == kv.READ_MODE_EVENTUAL
    route = _route(scope, key, is_eventual)
    return _content((yield from send(scope, "GetMap", get_request(scope, key), route)))


def change(
    scope: Scope,
    key: bytes,
    *,
    put: Mapping[Any, Data] | None = None,
    add: Mapping[Any, int] | None = None,
    remove: Iterable[Data] = (),
    ttl: Ttl = None,
) -> Steps[dict[str, int]]:
    """Makes all changes together, and returns the counts that were added to."""
    refuse_single("remove", remove)
    request = kv.UpdateRequest(key=key, ttl_ms=ttl_ms(ttl))
    for name, value in (put or {}).items():
        request.changes.add(name=encode("a name", name), put=encode("a value", value))
    for name, amount in (add or {}).items():
        amount = integer("an amount", amount, -_AMOUNT_MAX, _AMOUNT_MAX)
        request.changes.add(name=encode("a name", name), add=amount)
    for name in dict.fromkeys(encode("a name", name) for name in remove):
        request.changes.add(name=name, remove=True)
    if not request.changes:
        return {}
    return _content((yield from _update(scope, request))).counts


def add(scope: Scope, key: bytes, name: Data, amount: int, ttl: Ttl) -> Steps[int]:
    counts = yield from change(scope, key, add={name: amount}, ttl=ttl)
    # A retry that is recognised shows no count if the name has been removed since.
    return next(iter(counts.values()), 0)


def clear(scope: Scope, key: bytes) -> Steps[None]:
    yield from _update(scope, kv.UpdateRequest(key=key, clear=True))


def _update(scope: Scope, request: kv.UpdateRequest) -> Steps[kv.MapReply]:
    identify(scope, request)
    return send(scope, "Update", request, _route(scope, request.key, False))


def _route(scope: Scope, key: bytes, is_eventual: bool) -> tuple[str, ...]:
    return scope.cluster.router.route(b"\xff" + scope.hashed, key, is_eventual)


def _content(reply: kv.MapReply) -> MapContent:
    content = MapContent({}, {})
    for entry in reply.entries:
        if entry.HasField("count"):
            content.counts[decode(entry.name)] = entry.count
        elif entry.HasField("value"):
            content.fields[decode(entry.name)] = entry.value
    return content
