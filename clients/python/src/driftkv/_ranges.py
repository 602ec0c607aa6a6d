"""Ranges of the names of a map or a set, page by page.

A node of an earlier release returns the whole map, so each reply is cut down to its page again.
That changes nothing if the node has done it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from itertools import groupby
from typing import Generic, NamedTuple

from driftkv import _kv as kv
from driftkv import _maps
from driftkv._arguments import Data, decode, encode, integer
from driftkv._cluster import Scope
from driftkv._steps import Steps, T
from driftkv._values import expiry, get_request


class MapEntry(NamedTuple):
    """A field, whose value is `bytes`, or a counter, whose value is an `int`."""

    name: str
    value: bytes | int
    expires_at: datetime | None
    """When it expires; `None` is never."""


@dataclass(frozen=True)
class Page(Generic[T]):
    """One page of a range of names."""

    items: list[T]
    """The entries of a map or the members of a set, in the order of the range."""
    next_page_token: bytes | None
    """The `page_token` of the next page. `None` means that this was the last one."""


class Range:
    """The names that are still to be read. An empty bound is none, as on the wire."""

    def __init__(
        self,
        start: Data | None = None,
        end: Data | None = None,
        prefix: Data | None = None,
        reverse: bool = False,
        limit: int | None = None,
        page_token: bytes | None = None,
    ) -> None:
        self.has_more = True
        self._low, self._high, self._is_reverse = b"", b"", bool(reverse)
        self._limit = 0 if limit is None else integer("limit", limit, 1, 2**32 - 1)
        self._narrow(_bound("start", start), _bound("end", end))
        common = _bound("prefix", prefix)
        self._narrow(common, _above(common))
        self._resume(_bound("page_token", page_token))

    def next_page(
        self, scope: Scope, key: bytes, items_of: Callable[[list[kv.Entry]], list[T]]
    ) -> Steps[Page[T]]:
        request = get_request(scope, key)
        # The name of this field is a keyword of Python.
        setattr(request, "from", self._low)
        request.to, request.reverse, request.limit = self._high, self._is_reverse, self._limit
        entries, token = self._cut((yield from _maps.read(scope, request)))
        self.has_more = bool(token)
        self._resume(token)
        return Page(items_of(entries), token or None)

    def _cut(self, reply: kv.MapReply) -> tuple[list[kv.Entry], bytes]:
        """The entries of the first page, and its token."""
        entries = [entry for entry in reply.entries if self._has(entry.name)]
        # The sort is stable, so a field stays before the counter of its name in both directions.
        entries.sort(key=lambda entry: entry.name, reverse=self._is_reverse)
        page: list[kv.Entry] = []
        for index, (name, named) in enumerate(groupby(entries, lambda entry: entry.name)):
            if 0 < self._limit <= index:
                return page, page[-1].name if self._is_reverse else name
            page.extend(named)
        return page, reply.next

    def _has(self, name: bytes) -> bool:
        return self._low <= name and (not self._high or name < self._high)

    def _resume(self, token: bytes) -> None:
        if self._is_reverse:
            self._narrow(b"", token)
        else:
            self._narrow(token, b"")

    def _narrow(self, low: bytes, high: bytes) -> None:
        self._low = max(self._low, low)
        self._high = min(self._high or high, high or self._high)


def entries_of(entries: list[kv.Entry]) -> list[MapEntry]:
    return [
        MapEntry(decode(entry.name), _content(entry), expiry(entry.expires_at_ms))
        for entry in entries
        if entry.HasField("what")
    ]


def members_of(entries: list[kv.Entry]) -> list[str]:
    return [decode(entry.name) for entry in entries if entry.HasField("value")]


def _content(entry: kv.Entry) -> bytes | int:
    return entry.count if entry.HasField("count") else entry.value


def _bound(what: str, name: Data | None) -> bytes:
    return b"" if name is None else encode(what, name)


def _above(prefix: bytes) -> bytes:
    """The lowest name above all that begin with `prefix`. It is empty if there is none."""
    stem = prefix.rstrip(b"\xff")
    return stem[:-1] + bytes([stem[-1] + 1]) if stem else b""
