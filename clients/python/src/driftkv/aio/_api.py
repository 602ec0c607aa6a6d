"""The handles of the client for asyncio. `_blocking/api.py` has the same, and a test compares them.

Handles are cheap and never change, and tasks may share them.
Not here: any rule. Each method hands the steps of its call to the transport.
"""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Optional, Union, overload

from driftkv import _many, _maps, _values
from driftkv._arguments import TIMEOUT_DEFAULT, Data, Duration, Key, Options, Settings, Ttl, encode
from driftkv._cluster import Cluster, Scope
from driftkv._maps import MapContent
from driftkv._values import Versions
from driftkv.aio._transport import Transport

if TYPE_CHECKING:
    from typing_extensions import Self, Unpack

Merge = Callable[[list[bytes]], Union[Data, Awaitable[Data]]]
Change = Callable[[Optional[bytes]], Union[Data, Awaitable[Optional[Data]], None]]


def connect(
    address: str | Iterable[str] | None = None,
    *,
    credentials: str | os.PathLike[str] | None = None,
    zone: str | None = None,
    timeout: Duration = TIMEOUT_DEFAULT,
    routing: bool = True,
) -> Client:
    """Returns a client of one cluster. It opens connections when it is first used.

    Args:
        address: `host:port` of any node or of a load balancer, or several of them, in a list or
            between commas. The default is `host` and `port` of the credentials.
        credentials: For a secured cluster, a folder with `ca.crt` and `token`, such as a user's
            mounted Secret. The client follows when they change.
        zone: Nodes of this zone are preferred. The default is the variable `DRIFTKV_ZONE`.
        timeout: How long a call may take with all its retries. A number means seconds.
        routing: Whether requests go straight to the nodes that own their keys, where these can
            be reached. If not, only the given addresses are used.

    Raises:
        InvalidArgument: An address is malformed, or the credentials cannot be read.
    """
    settings = Settings().updated({"timeout": timeout})
    return Client(Cluster(address, credentials, zone, routing), settings)


class Client:
    """The connections to one cluster. Make one with `connect`, and share it."""

    def __init__(self, cluster: Cluster, settings: Settings) -> None:
        self._cluster = cluster
        self._settings = settings
        self._transport = Transport(cluster)

    def bucket(self, name: str = "default", **options: Unpack[Options]) -> Bucket:
        """Returns a handle whose calls have these options. A bucket needs no declaration."""
        return Bucket(self._transport, Scope.of(self._cluster, name, self._settings).using(options))

    async def close(self) -> None:
        """Closes the connections. Attempts that are under way end first, and none begins."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def __repr__(self) -> str:
        return f"<driftkv.aio.Client {','.join(self._cluster.given)}>"


class Bucket:
    """The values and maps of one bucket. Text is stored as UTF-8, and values return as bytes."""

    def __init__(self, transport: Transport, scope: Scope) -> None:
        self._transport = transport
        self._scope = scope

    @property
    def name(self) -> str:
        """The name of the bucket."""
        return self._scope.bucket

    def with_options(self, **options: Unpack[Options]) -> Bucket:
        """Returns another handle of this bucket, whose calls have these options."""
        return Bucket(self._transport, self._scope.using(options))

    async def get(
        self, key: Data, *, merge: Merge | None = None, **options: Unpack[Options]
    ) -> bytes | None:
        """Returns the value of a key, or `None`. The result of `merge` is not written back.

        Raises:
            Siblings: The key has several values, equal or not, and there is no `merge`.
        """
        return await self._transport.run(_values.get(self._scope.using(options), key, merge))

    async def siblings(self, key: Data, **options: Unpack[Options]) -> Versions:
        """Returns all values of a key with their expiries, and the context that covers them."""
        return await self._transport.run(_values.siblings(self._scope.using(options), key))

    async def put(
        self,
        key: Data,
        value: Data,
        *,
        ttl: Ttl = None,
        context: bytes | None = None,
        **options: Unpack[Options],
    ) -> None:
        """Replaces all values of the key, or only those that the `context` of `siblings` covers.

        Under a leader, a put with a context raises `Conflict` if the key has changed since.
        `ttl` is a timedelta, seconds or `FOREVER`. The default is that of the bucket.
        """
        await self._transport.run(_values.put(self._scope.using(options), key, value, ttl, context))

    async def create(
        self, key: Data, value: Data, *, ttl: Ttl = None, **options: Unpack[Options]
    ) -> None:
        """Writes a value if the key has none. Without a leader, two such calls may both succeed.

        Raises:
            AlreadyExists: The key has a value.
        """
        await self._transport.run(_values.create(self._scope.using(options), key, value, ttl))

    async def delete(
        self, key: Data, *, context: bytes | None = None, **options: Unpack[Options]
    ) -> None:
        """Deletes all values of a key, or only those that `context` covers. It may have none.

        A map, counter or set of the same key is separate and stays. Its `clear` removes it.
        """
        await self._transport.run(_values.delete(self._scope.using(options), key, context))

    async def update(
        self,
        key: Data,
        change: Change,
        *,
        merge: Merge | None = None,
        ttl: Ttl = None,
        **options: Unpack[Options],
    ) -> bytes | None:
        """Replaces the value with what `change` makes of it, and returns that.

        Without a leader, a concurrent write stays as a sibling, except in a bucket where the last
        write wins, which loses it. With a leader, the update begins again, so `change` should
        have no side effects. To count, use `counter`.

        Args:
            key: The key to update.
            change: Gets the value, or `None`. It returns the new one, or `None` to delete it.
            merge: Makes one value of all siblings, also of equal ones.
            ttl: The default keeps the latest expiry of the values that were read.

        Raises:
            Siblings: The key has several values, equal or not, and there is no `merge`.
            Conflict: Others came first until the time was over, or an attempt may have been
                applied before another write. Then `maybe_applied` is true, and a new call may
                make the change twice.
        """
        return await self._transport.run(
            _values.update(self._scope.using(options), key, change, merge, ttl)
        )

    @overload
    def keys(self, prefix: str = "", **options: Unpack[Options]) -> AsyncIterator[str]: ...
    @overload
    def keys(self, prefix: bytes, **options: Unpack[Options]) -> AsyncIterator[bytes]: ...
    async def keys(self, prefix: Data = "", **options: Unpack[Options]) -> AsyncIterator[Any]:
        """Yields the keys that have a value, unsorted and with the type of `prefix`.

        A listing is no snapshot, and it reads all keys of the bucket, whatever the prefix is.
        """
        listing = _values.Listing(self._scope.using(options), prefix, with_values=False)
        while listing.has_more:
            for listed in await self._transport.run(listing.next_page()):
                yield listing.key(listed)

    @overload
    def items(
        self, prefix: str = "", *, merge: Merge | None = None, **options: Unpack[Options]
    ) -> AsyncIterator[tuple[str, bytes]]: ...
    @overload
    def items(
        self, prefix: bytes, *, merge: Merge | None = None, **options: Unpack[Options]
    ) -> AsyncIterator[tuple[bytes, bytes]]: ...
    async def items(
        self, prefix: Data = "", *, merge: Merge | None = None, **options: Unpack[Options]
    ) -> AsyncIterator[tuple[Any, bytes]]:
        """Yields what `keys` does, each with its value. It treats siblings as `get` does."""
        listing = _values.Listing(self._scope.using(options), prefix, with_values=True)
        while listing.has_more:
            for listed in await self._transport.run(listing.next_page()):
                value = await self._transport.run(_values.single(listed.key, listed.values, merge))
                if value is not None:
                    yield listing.key(listed), value

    async def get_many(
        self, keys: Iterable[Key], *, merge: Merge | None = None, **options: Unpack[Options]
    ) -> dict[Key, bytes | None]:
        """Returns what `get` does for each key. The timeout applies to each 1,000 keys.

        Raises:
            Incomplete: Some keys have failed. It has their errors, and the other results.
        """
        return await self._transport.run(_many.get_many(self._scope.using(options), keys, merge))

    async def put_many(
        self,
        pairs: Mapping[Key, Data] | Iterable[tuple[Data, Data]],
        *,
        ttl: Ttl = None,
        **options: Unpack[Options],
    ) -> None:
        """Does a `put` for each key, in no transaction. The timeout applies to each 1,000 keys.

        Raises:
            Incomplete: Some keys have failed. It has their errors, and the others are written.
        """
        await self._transport.run(_many.put_many(self._scope.using(options), pairs, ttl))

    def map(self, key: Data) -> Map:
        """Returns a handle of the map at a key. It has nothing to do with the key's value."""
        return Map(self._transport, self._scope, key)

    def counter(self, key: Data) -> Counter:
        """Returns a handle of the map at a key, as one number."""
        return Counter(self._transport, self._scope, key)

    def set(self, key: Data) -> Set:
        """Returns a handle of the map at a key, as a set of names."""
        return Set(self._transport, self._scope, key)

    def __repr__(self) -> str:
        return f"<driftkv.aio.Bucket {self.name!r}>"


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


class Map(_View):
    """Fields and counters by name. Concurrent changes are all kept, so there are no siblings."""

    async def get(self, **options: Unpack[Options]) -> MapContent:
        """Returns the fields and the counts. A map that does not exist has none."""
        return await self._transport.run(_maps.get(self._scope.using(options), self._key))

    async def add(
        self, name: Data, amount: int = 1, *, ttl: Ttl = None, **options: Unpack[Options]
    ) -> int:
        """Adds to a counter, and returns its count. `ttl` applies only to a new counter.

        Without a leader, that count may lack concurrent increments.
        """
        return await self._transport.run(
            _maps.add(self._scope.using(options), self._key, name, amount, ttl)
        )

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
        return await self._transport.run(
            _maps.change(scope, self._key, put=put, add=add, remove=remove, ttl=ttl)
        )


class Counter(_View):
    """One number, which keeps all concurrent increments."""

    async def get(self, **options: Unpack[Options]) -> int:
        """Returns the count. It is 0 if the counter does not exist."""
        content = await self._transport.run(_maps.get(self._scope.using(options), self._key))
        return content.counts.get("", 0)

    async def add(self, amount: int = 1, *, ttl: Ttl = None, **options: Unpack[Options]) -> int:
        """Adds to the counter, and returns its count. `ttl` applies only if it is new.

        Without a leader, that count may lack concurrent increments.
        """
        return await self._transport.run(
            _maps.add(self._scope.using(options), self._key, b"", amount, ttl)
        )


class Set(_View):
    """A set of names. A member that is added while it is being removed stays."""

    async def get(self, **options: Unpack[Options]) -> set[str]:
        """Returns the members."""
        content = await self._transport.run(_maps.get(self._scope.using(options), self._key))
        return set(content.fields)

    async def add(self, *members: Data, ttl: Ttl = None, **options: Unpack[Options]) -> None:
        """Adds members, or renews their time to live."""
        scope, fields = self._scope.using(options), dict.fromkeys(members, b"")
        await self._transport.run(_maps.change(scope, self._key, put=fields, ttl=ttl))

    async def remove(self, *members: Data, **options: Unpack[Options]) -> None:
        """Removes members. Those that the set lacks are no error."""
        await self._transport.run(
            _maps.change(self._scope.using(options), self._key, remove=members)
        )
