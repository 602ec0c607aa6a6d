"""The calls on maps, of which counters and sets are views.

A counter is the count with the empty name, and the members of a set are empty fields.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, NamedTuple

from driftkv import _kv as kv
from driftkv._arguments import Data, Ttl, decode, encode, integer, refuse_single, ttl_ms
from driftkv._cluster import Scope
from driftkv._retry import send
from driftkv._steps import Steps
from driftkv._values import expiry, get_request, identify

_AMOUNT_MAX = 2**53


@dataclass(frozen=True)
class MapContent:
    """All that a map holds, in the order of the names. One name can be in both."""

    fields: dict[str, bytes]
    counts: dict[str, int]

    # The expiries are no fields, so that `astuple` and `asdict` return only the content.
    @property
    def fields_expire_at(self) -> dict[str, datetime | None]:
        """When each field expires; `None` is never."""
        return self._expiries("_fields_expire_at")

    @property
    def counts_expire_at(self) -> dict[str, datetime | None]:
        """When each counter expires; `None` is never."""
        return self._expiries("_counts_expire_at")

    def _expiries(self, name: str) -> dict[str, datetime | None]:
        expiries: dict[str, datetime | None] = vars(self).setdefault(name, {})
        return expiries


class Count(NamedTuple):
    """A count, and when its counter expires; `None` is never."""

    value: int
    expires_at: datetime | None


def count_of(content: MapContent, name: str = "") -> Count:
    return Count(content.counts.get(name, 0), content.counts_expire_at.get(name))


def number_of(content: MapContent) -> int:
    return count_of(content).value


def members_of(content: MapContent) -> set[str]:
    return set(content.fields)


def get(scope: Scope, key: bytes) -> Steps[MapContent]:
    return content_of((yield from read(scope, get_request(scope, key))))


def read(scope: Scope, request: kv.GetRequest) -> Steps[kv.MapReply]:
    is_eventual = scope.settings.mode == kv.READ_MODE_EVENTUAL
    return send(scope, "GetMap", request, _route(scope, request.key, is_eventual))


def change(
    scope: Scope,
    key: bytes,
    *,
    put: Mapping[Any, Data] | None = None,
    add: Mapping[Any, int] | None = None,
    remove: Iterable[Data] = (),
    ttl: Ttl = None,
) -> Steps[MapContent]:
    """Makes all changes together, and returns the counters that were added to."""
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
        return MapContent({}, {})
    return content_of((yield from _update(scope, request)))


def add(scope: Scope, key: bytes, name: Data, amount: int, ttl: Ttl) -> Steps[Count]:
    content = yield from change(scope, key, add={name: amount}, ttl=ttl)
    # A retry that is recognised shows no count if the name has been removed since.
    return count_of(content, next(iter(content.counts), ""))


def clear(scope: Scope, key: bytes) -> Steps[None]:
    yield from _update(scope, kv.UpdateRequest(key=key, clear=True))


def _update(scope: Scope, request: kv.UpdateRequest) -> Steps[kv.MapReply]:
    identify(scope, request)
    return send(scope, "Update", request, _route(scope, request.key, False))


def hashed(scope: Scope) -> bytes:
    """The bucket as it counts for the position of a map."""
    return b"\xff" + scope.hashed


def _route(scope: Scope, key: bytes, is_eventual: bool) -> tuple[str, ...]:
    return scope.cluster.router.route(hashed(scope), key, is_eventual)


def content_of(reply: kv.MapReply) -> MapContent:
    content = MapContent({}, {})
    for entry in reply.entries:
        name, expires_at = decode(entry.name), expiry(entry.expires_at_ms)
        if entry.HasField("count"):
            content.counts[name], content.counts_expire_at[name] = entry.count, expires_at
        elif entry.HasField("value"):
            content.fields[name], content.fields_expire_at[name] = entry.value, expires_at
    return content
