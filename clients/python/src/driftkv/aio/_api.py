"""The handles of the client for asyncio. `_blocking/api.py` has the same, and a test compares them.

Handles are cheap and never change, and tasks may share them.
Not here: any rule. Each method hands the steps of its call to the transport.
"""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Optional, Union, overload

from driftkv import _health, _many, _values, _watch
from driftkv._arguments import TIMEOUT_DEFAULT, Data, Duration, Key, Options, Settings, Ttl, encode
from driftkv._cluster import Cluster, Scope
from driftkv._values import Versions
from driftkv.aio._transport import Transport
from driftkv.aio._views import Counter, Map, Set
from driftkv.aio._watch import Watch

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
    return Client(Cluster(address, credentials, zone, routing, settings.timeout), settings)


class Client:
    """The connections to one cluster. Make one with `connect`, and share it."""

    def __init__(self, cluster: Cluster, settings: Settings) -> None:
        self._cluster = cluster
        self._settings = settings
        self._transport = Transport(cluster)

    def bucket(self, name: str = "default", **options: Unpack[Options]) -> Bucket:
        """Returns a handle whose calls have these options. A bucket needs no declaration."""
        return Bucket(self._transport, Scope.of(self._cluster, name, self._settings).using(options))

    async def ping(self, **options: Unpack[Options]) -> None:
        """Returns once a node says that it serves, and accepts the credentials.

        Raises:
            Unavailable: No node has said so within the timeout.
            Unauthenticated: The credentials are missing or refused.
        """
        scope = Scope.of(self._cluster, "default", self._settings).using(options)
        await self._transport.run(_health.ping(scope))

    async def close(self) -> None:
        """Closes the connections. Attempts that are under way end first, and none begins.

        Watches end at once, with `Closed`.
        """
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

    def watch(self, key: Data, **options: Unpack[Options]) -> Watch[Versions]:
        """Yields what `siblings` returns, at once and after each change."""
        watching = _watch.of_value(self._scope.using(options), encode("a key", key))
        return Watch(self._transport, watching)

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

    @overload
    def maps(self, prefix: str = "", **options: Unpack[Options]) -> AsyncIterator[str]: ...
    @overload
    def maps(self, prefix: bytes, **options: Unpack[Options]) -> AsyncIterator[bytes]: ...
    async def maps(self, prefix: Data = "", **options: Unpack[Options]) -> AsyncIterator[Any]:
        """Yields the keys of the maps, counters and sets, as `keys` does for the values."""
        listing = _values.Listing(self._scope.using(options), prefix, kinds="maps")
        while listing.has_more:
            for listed in await self._transport.run(listing.next_page()):
                yield listing.key(listed)

    async def get_many(
        self, keys: Iterable[Key], *, merge: Merge | None = None, **options: Unpack[Options]
    ) -> dict[Key, bytes | None]:
        """Returns what `get` does for each key. The timeout begins anew with each reply.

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
        """Does a `put` for each key, in no transaction. The timeout begins anew with each reply.

        Raises:
            Incomplete: Some keys have failed. It has their errors, and the others are written.
        """
        await self._transport.run(_many.put_many(self._scope.using(options), pairs, ttl))

    async def delete_many(self, keys: Iterable[Data], **options: Unpack[Options]) -> None:
        """Does a `delete` for each key, in no transaction, and with the timeout of `put_many`.

        Raises:
            Incomplete: Some keys have failed. It has their errors, and the others are deleted.
        """
        await self._transport.run(_many.delete_many(self._scope.using(options), keys))

    async def clear(self, prefix: Data = "", **options: Unpack[Options]) -> int:
        """Deletes all values and maps whose keys have the prefix, and returns their number.

        It is not atomic, so what is written meanwhile may stay. After an error, call it again.
        """
        return await self._transport.run(_many.clear(self._scope.using(options), prefix))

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
