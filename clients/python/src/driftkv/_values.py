"""The calls on plain values: reading, writing, updating and listing.

`update` follows Dynamo (SOSP 2007) 4.4: the application merges the siblings, and its write carries
the context of its read.

Invariant: `update` makes its write anew only after a definite refusal. So one call
changes a key at most once.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any, Literal

from driftkv import _kv as kv
from driftkv._arguments import Data, Ttl, decode, encode, ttl_ms
from driftkv._cluster import Scope
from driftkv._errors import Conflict, Siblings
from driftkv._retry import pause, send
from driftkv._steps import Invoke, Pause, Steps

_EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
# A page reads many records, so it may take this many times as long as a request for one key.
_PAGE_TIMEOUTS = 3

Callback = Callable[[Any], object]
Kinds = Literal["values", "maps", "both"]


@dataclass(frozen=True)
class Versions:
    """All values of a key."""

    values: list[bytes]
    """The live siblings. There are none if the key has no value."""
    expires_at: list[datetime | None]
    """When each of them expires; `None` is never."""
    context: bytes = field(repr=False)
    """A `put` or `delete` with this context replaces exactly these values."""


def get_request(scope: Scope, key: bytes) -> kv.GetRequest:
    request = kv.GetRequest(bucket=scope.bucket, key=key, mode=scope.settings.mode)
    request.options.r = scope.settings.r
    return request


def identify(scope: Scope, request: kv.PutRequest | kv.DeleteRequest | kv.UpdateRequest) -> None:
    """Gives a write its bucket, its quorums, the regions to wait for and a new request id."""
    request.bucket, request.request_id = scope.bucket, os.urandom(16)
    options = request.options
    options.r, options.w = scope.settings.r, scope.settings.w
    if scope.settings.wait_for:
        request.wait_for.extend(scope.settings.wait_for)


def route(
    scope: Scope, request: kv.GetRequest | kv.PutRequest | kv.DeleteRequest
) -> tuple[str, ...]:
    is_eventual = isinstance(request, kv.GetRequest) and request.mode == kv.READ_MODE_EVENTUAL
    return scope.cluster.router.route(scope.hashed, request.key, is_eventual)


def single(key: bytes, values: Iterable[bytes], merge: Callback | None) -> Steps[bytes | None]:
    """The one value that siblings stand for. Equal ones stay apart, as each may be a change."""
    found = list(values)
    if len(found) <= 1:
        return found[0] if found else None
    if merge is None:
        raise Siblings(key, found)
    return encode("the result of merge", (yield Invoke(merge, found)))


def get(scope: Scope, key: Data, merge: Callback | None) -> Steps[bytes | None]:
    request = get_request(scope, encode("a key", key))
    siblings = (yield from _read(scope, request)).siblings
    if len(siblings) == 1:
        return siblings[0].value
    return (yield from single(request.key, [sibling.value for sibling in siblings], merge))


def siblings(scope: Scope, key: Data) -> Steps[Versions]:
    return versions((yield from _read(scope, get_request(scope, encode("a key", key)))))


def versions(reply: kv.GetReply) -> Versions:
    return Versions(
        [sibling.value for sibling in reply.siblings],
        [expiry(sibling.expires_at_ms) for sibling in reply.siblings],
        reply.context,
    )


def expiry(at_ms: int) -> datetime | None:
    return _EPOCH + timedelta(milliseconds=at_ms) if at_ms else None


def put_request(scope: Scope, key: Data, value: Data, life_ms: int | None) -> kv.PutRequest:
    """A put that replaces all values of the key."""
    request = kv.PutRequest(
        key=encode("a key", key),
        value=encode("a value", value),
        intent=kv.INTENT_OVERWRITE_ALL,
        ttl_ms=life_ms,
    )
    identify(scope, request)
    return request


def put(scope: Scope, key: Data, value: Data, ttl: Ttl, context: bytes | None) -> Steps[None]:
    request = put_request(scope, key, value, ttl_ms(ttl))
    deadline = scope.cluster.clock() + scope.settings.timeout
    if context is not None:
        request.intent, request.context = kv.INTENT_WITH_CONTEXT, context
        if not context and (yield from _has_leader(scope, request.key, deadline)):
            # A leader lets a put without a context replace values that the caller has not seen.
            request.intent = kv.INTENT_CREATE_ONLY
    yield from send(scope, "Put", request, route(scope, request), deadline)


def create(scope: Scope, key: Data, value: Data, ttl: Ttl) -> Steps[None]:
    request = put_request(scope, key, value, ttl_ms(ttl))
    request.intent = kv.INTENT_CREATE_ONLY
    yield from send(scope, "Put", request, route(scope, request))


def delete(
    scope: Scope, key: Data, context: bytes | None, deadline: float | None = None
) -> Steps[None]:
    intent = kv.INTENT_OVERWRITE_ALL if context is None else kv.INTENT_WITH_CONTEXT
    request = kv.DeleteRequest(key=encode("a key", key), intent=intent, context=context or b"")
    if context == b"":
        # This context has seen no value, so there is nothing to delete.
        return
    identify(scope, request)
    yield from send(scope, "Delete", request, route(scope, request), deadline)


def update(
    scope: Scope, key: Data, change: Callback, merge: Callback | None, ttl: Ttl
) -> Steps[bytes | None]:
    clock, life_ms = scope.cluster.clock, ttl_ms(ttl)
    deadline = clock() + scope.settings.timeout
    request = get_request(scope, encode("a key", key))
    if scope.cluster.router.has_leader:
        request.mode = kv.READ_MODE_LINEARIZABLE
    conflicts = 0
    while True:
        began = clock()
        read = yield from _read(scope, request, deadline)
        if read.HasField("by") and request.mode == kv.READ_MODE_EVENTUAL:
            request.mode = kv.READ_MODE_LINEARIZABLE
            continue
        old = yield from single(request.key, [sibling.value for sibling in read.siblings], merge)
        changed = yield Invoke(change, old)
        new = None if changed is None else encode("the result of change", changed)
        try:
            yield from _replace(scope, request.key, read, new, life_ms, deadline)
        except Conflict as conflict:
            conflicts += 1
            seconds = pause(conflicts)
            # A write that the deadline cuts off may be applied, so the next round needs time.
            round_seconds = clock() - began
            if conflict.maybe_applied or clock() + seconds + 2 * round_seconds >= deadline:
                raise
        else:
            return new
        yield Pause(seconds)


def _read(
    scope: Scope, request: kv.GetRequest, deadline: float | None = None
) -> Steps[kv.GetReply]:
    return send(scope, "Get", request, route(scope, request), deadline)


def _has_leader(scope: Scope, key: bytes, deadline: float) -> Steps[bool]:
    """Asks a node unless the ring names a leader, because the client may have no ring."""
    if scope.cluster.router.has_leader:
        return True
    return (yield from _read(scope, get_request(scope, key), deadline)).HasField("by")


def _replace(
    scope: Scope,
    key: bytes,
    read: kv.GetReply,
    value: bytes | None,
    life_ms: int | None,
    deadline: float,
) -> Steps[None]:
    """Replaces what `read` has shown, and nothing else."""
    if value is None:
        if read.siblings:
            yield from delete(scope, key, read.context, deadline)
        return
    request = put_request(scope, key, value, _life_left_ms(read) if life_ms is None else life_ms)
    if read.HasField("by") and not read.siblings:
        # A leader lets a put without a context replace whatever was written since.
        request.intent = kv.INTENT_CREATE_ONLY
    else:
        request.intent, request.context = kv.INTENT_WITH_CONTEXT, read.context
    yield from send(scope, "Put", request, route(scope, request), deadline)


def _life_left_ms(read: kv.GetReply) -> int | None:
    times = [sibling.expires_at_ms for sibling in read.siblings]
    if not times:
        return None
    return 0 if 0 in times else max(max(times) - time.time_ns() // 1_000_000, 1)


class Listing:
    """Walks over the pages of a bucket. Keys have the type of the prefix."""

    def __init__(
        self, scope: Scope, prefix: Data, with_values: bool = False, kinds: Kinds = "values"
    ) -> None:
        self._scope = scope
        self._kinds = kinds
        self._is_text = isinstance(prefix, str)
        self._request = kv.ListRequest(
            bucket=scope.bucket,
            prefix=encode("a prefix", prefix),
            r=scope.settings.r,
            with_values=with_values,
            # Without these, a node refuses to list the values of a bucket with maps or Redis keys.
            with_maps=with_values or kinds != "values",
            with_redis=with_values,
            with_redis_collections=with_values,
        )
        self.has_more = True

    def next_page(self) -> Steps[list[kv.ListedKey]]:
        scope, request = self._scope, self._request
        deadline = scope.cluster.clock() + scope.settings.timeout * _PAGE_TIMEOUTS
        nodes = scope.cluster.router.route(scope.hashed, None, False)
        reply: kv.ListReply = yield from send(scope, "List", request, nodes, deadline)
        request.page_token, self.has_more = reply.next_page_token, bool(reply.next_page_token)
        # A node that does not know the field `prefix` returns all keys.
        found = (key for key in reply.keys if key.key.startswith(request.prefix))
        found = (key for key in found if not key.is_redis)
        return [key for key in found if self._kinds in ("both", "maps" if key.is_map else "values")]

    def key(self, listed: kv.ListedKey) -> Data:
        return decode(listed.key) if self._is_text else listed.key
