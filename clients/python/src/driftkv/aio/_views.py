"""The handles of maps, counters and sets. `_blocking/views.py` has the same.

Not here: any rule. Each method hands the steps of its call to the transport.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable, Mapping
from datetime import datetime
from typing import TYPE_CHECKING, Any

from driftkv import _maps, _ranges, _watch
from driftkv._arguments import Data, Options, Ttl, encode
from driftkv._cluster import Scope
from driftkv._maps import Count, MapContent
from driftkv._ranges import MapEntry, Page
from driftkv.aio._transport import Transport
from driftkv.aio._watch import Watch

if TYPE_CHECKING:
    from typing_extensions import Unpack


class _View:
    def __init__(self, transport: Transport, scope: Scope, key: Data) -> None:
        self._transport = transport
        self._scope = scope
        self._key = encode("a key", key)

    async def clear(self, **options: Unpack[Options]) -> None:
        """Removes everything, also what has arrived since you last read it."""
        await self._transport.run(_maps.clear(self._scope.using(options), self._key))

    def __repr__(self) -> str:
        return f"<driftkv.aio.{type(self).__name__} {self._key!r} in {self._scope.bucket!r}>"

    async def _read(self, options: Options) -> MapContent:
        return await self._transport.run(_maps.get(self._scope.using(options), self._key))

    async def _add(self, name: Data, amount: int, ttl: Ttl, options: Options) -> Count:
        scope = self._scope.using(options)
        return await self._transport.run(_maps.add(scope, self._key, name, amount, ttl))


class Map(_View):
    """Fields and counters by name. Concurrent changes are all kept, so there are no siblings."""

    async def get(self, **options: Unpack[Options]) -> MapContent:
        """Returns the fields, the counts and their expiries. A map that is absent has none."""
        return await self._read(options)

    async def page(
        self,
        *,
        start: Data | None = None,
        end: Data | None = None,
        prefix: Data | None = None,
        reverse: bool = False,
        limit: int | None = None,
        page_token: bytes | None = None,
        **options: Unpack[Options],
    ) -> Page[MapEntry]:
        """Returns up to `limit` names from `start` on and below `end`, in the order of their bytes.

        `reverse` begins with the highest name. For the next page, repeat the call with the
        `next_page_token` of this one as `page_token`.
        """
        names = _ranges.Range(start, end, prefix, reverse, limit, page_token)
        scope = self._scope.using(options)
        return await self._transport.run(names.next_page(scope, self._key, _ranges.entries_of))

    async def pages(
        self,
        *,
        start: Data | None = None,
        end: Data | None = None,
        prefix: Data | None = None,
        reverse: bool = False,
        limit: int | None = None,
        page_token: bytes | None = None,
        **options: Unpack[Options],
    ) -> AsyncIterator[Page[MapEntry]]:
        """Yields what `page` returns, and then each further page when it is needed."""
        names = _ranges.Range(start, end, prefix, reverse, limit, page_token)
        scope = self._scope.using(options)
        while names.has_more:
            yield await self._transport.run(names.next_page(scope, self._key, _ranges.entries_of))

    def watch(self, **options: Unpack[Options]) -> Watch[MapContent]:
        """Yields what `get` returns, at once and after each change."""
        watching = _watch.of_map(self._scope.using(options), self._key, lambda content: content)
        return Watch(self._transport, watching)

    async def add(
        self, name: Data, amount: int = 1, *, ttl: Ttl = None, **options: Unpack[Options]
    ) -> int:
        """Adds to a counter, and returns its count. `ttl` applies only to a new counter.

        Without a leader, that count may lack concurrent increments.
        """
        return (await self._add(name, amount, ttl, options)).value

    async def add_with_expiry(
        self, name: Data, amount: int = 1, *, ttl: Ttl = None, **options: Unpack[Options]
    ) -> Count:
        """Does what `add` does, and also returns when the counter expires."""
        return await self._add(name, amount, ttl, options)

    async def put(
        self, name: Data, value: Data, *, ttl: Ttl = None, **options: Unpack[Options]
    ) -> None:
        """Replaces a field."""
        await self.change(put={name: value}, ttl=ttl, **options)

    async def remove(self, *names: Data, **options: Unpack[Options]) -> None:
        """Removes the fields and the counters of these names."""
        await self.change(remove=names, **options)

    async def change(
        self,
        *,
        put: Mapping[Any, Data] | None = None,
        add: Mapping[Any, int] | None = None,
        remove: Iterable[Data] = (),
        ttl: Ttl = None,
        **options: Unpack[Options],
    ) -> dict[str, int]:
        """Makes changes together, each to another name. Returns the counts that it added to."""
        scope = self._scope.using(options)
        steps = _maps.change(scope, self._key, put=put, add=add, remove=remove, ttl=ttl)
        return (await self._transport.run(steps)).counts


class Counter(_View):
    """One number, which keeps all concurrent increments."""

    async def get(self, **options: Unpack[Options]) -> int:
        """Returns the count. It is 0 if the counter does not exist."""
        return _maps.number_of(await self._read(options))

    async def get_with_expiry(self, **options: Unpack[Options]) -> Count:
        """Returns the count, and when the counter expires."""
        return _maps.count_of(await self._read(options))

    def watch(self, **options: Unpack[Options]) -> Watch[int]:
        """Yields what `get` returns, at once and after each change."""
        watching = _watch.of_map(self._scope.using(options), self._key, _maps.number_of)
        return Watch(self._transport, watching)

    async def add(self, amount: int = 1, *, ttl: Ttl = None, **options: Unpack[Options]) -> int:
        """Adds to the counter, and returns its count. `ttl` applies only if it is new.

        Without a leader, that count may lack concurrent increments.
        """
        return (await self._add(b"", amount, ttl, options)).value

    async def add_with_expiry(
        self, amount: int = 1, *, ttl: Ttl = None, **options: Unpack[Options]
    ) -> Count:
        """Does what `add` does, and also returns when the counter expires."""
        return await self._add(b"", amount, ttl, options)


class Set(_View):
    """A set of names. A member that is added while it is being removed stays."""

    async def get(self, **options: Unpack[Options]) -> set[str]:
        """Returns the members."""
        return _maps.members_of(await self._read(options))

    async def get_with_expiry(self, **options: Unpack[Options]) -> dict[str, datetime | None]:
        """Returns the members, each with the time when it expires; `None` is never."""
        return (await self._read(options)).fields_expire_at

    async def page(
        self,
        *,
        start: Data | None = None,
        end: Data | None = None,
        prefix: Data | None = None,
        reverse: bool = False,
        limit: int | None = None,
        page_token: bytes | None = None,
        **options: Unpack[Options],
    ) -> Page[str]:
        """Returns one page of a range of the members, as `Map.page` does for names."""
        names = _ranges.Range(start, end, prefix, reverse, limit, page_token)
        scope = self._scope.using(options)
        return await self._transport.run(names.next_page(scope, self._key, _ranges.members_of))

    async def pages(
        self,
        *,
        start: Data | None = None,
        end: Data | None = None,
        prefix: Data | None = None,
        reverse: bool = False,
        limit: int | None = None,
        page_token: bytes | None = None,
        **options: Unpack[Options],
    ) -> AsyncIterator[Page[str]]:
        """Yields what `page` returns, and then each further page when it is needed."""
        names = _ranges.Range(start, end, prefix, reverse, limit, page_token)
        scope = self._scope.using(options)
        while names.has_more:
            yield await self._transport.run(names.next_page(scope, self._key, _ranges.members_of))

    def watch(self, **options: Unpack[Options]) -> Watch[set[str]]:
        """Yields what `get` returns, at once and after each change."""
        watching = _watch.of_map(self._scope.using(options), self._key, _maps.members_of)
        return Watch(self._transport, watching)

    async def add(self, *members: Data, ttl: Ttl = None, **options: Unpack[Options]) -> None:
        """Adds members, or renews their time to live."""
        scope, fields = self._scope.using(options), dict.fromkeys(members, b"")
        await self._transport.run(_maps.change(scope, self._key, put=fields, ttl=ttl))

    async def remove(self, *members: Data, **options: Unpack[Options]) -> None:
        """Removes members. Those that the set lacks are no error."""
        await self._transport.run(
            _maps.change(self._scope.using(options), self._key, remove=members)
        )
