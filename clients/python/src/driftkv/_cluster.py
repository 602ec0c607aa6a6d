"""What all handles of one client share, and the chores that keep its ring current.

Requests start the chores, and never wait for them. So an idle client has no thread and no task.
"""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Iterable
from typing import NamedTuple

from driftkv import _kv as kv
from driftkv._arguments import TIMEOUT_DEFAULT, Options, Settings
from driftkv._credentials import Credentials
from driftkv._errors import InvalidArgument, Unsupported
from driftkv._ring import ASK_TIMEOUT, Member, Router, is_address
from driftkv._status import Failure
from driftkv._steps import Call, Metadata, Spawn, Steps

LOG = logging.getLogger("driftkv")


class Cluster:
    """The client's view of one cluster."""

    def __init__(
        self,
        addresses: str | Iterable[str] | None,
        credentials: str | os.PathLike[str] | None,
        zone: str | None,
        is_routing: bool,
        timeout: float = TIMEOUT_DEFAULT,
    ) -> None:
        self.clock = time.monotonic
        self.fair_time = min(1.0, timeout / 2)
        """A node that had less time than this is not blamed for running out of it."""
        self.credentials = None if credentials is None else Credentials(credentials, self.clock())
        texts = addresses.split(",") if isinstance(addresses, str) else list(addresses or ())
        if not texts:
            if self.credentials is None:
                raise InvalidArgument("connect needs an address or credentials")
            texts = [self.credentials.address()]
        self.given = list(dict.fromkeys(self._address(text) for text in texts))
        zone = os.environ.get("DRIFTKV_ZONE", "") if zone is None else zone
        self.router = Router(self.given, zone, is_routing)

    def _address(self, text: object) -> str:
        if not isinstance(text, str):
            raise TypeError(f"an address must be a str, not {type(text).__name__}")
        address = text.strip().removeprefix("http://").removesuffix("/")
        if self.credentials is not None:
            address = address.removeprefix("https://")
        if not is_address(address):
            advice = "; TLS needs credentials" if address.startswith("https://") else ""
            raise InvalidArgument(f"{text!r} is not host:port{advice}")
        return address

    def access(self, now: float) -> tuple[bytes | None, Metadata]:
        """The CA to trust, and the metadata that names the caller."""
        if self.credentials is None:
            return None, ()
        identity = self.credentials.identity(now)
        return identity.ca, (("authorization", f"Bearer {identity.token}"),)

    def has_new_token(self, refused: Metadata) -> bool:
        """Whether the folder now has another token than the one that a node has refused."""
        if self.credentials is None:
            return False
        now = self.clock()
        self.credentials.reload(now)
        return self.access(now)[1][0] not in refused

    def start_chores(self) -> Steps[None]:
        now = self.clock()
        if now >= self.router.due_at:
            sources, members = self.router.take_chores(now)
            if sources:
                yield Spawn(self._fetch(sources))
            for member in members:
                yield Spawn(self._probe(member))

    def _fetch(self, sources: tuple[str, ...]) -> Steps[None]:
        ring, refusals = None, 0
        for address in sources:
            outcome = yield self._ask(address)
            if isinstance(outcome, Failure):
                LOG.debug("no ring from %s: %s", address, outcome.message)
                refusals += outcome.kind is Unsupported
            elif address in self.given or self.router.is_of_cluster(outcome):
                ring = outcome
                if ring.version >= self.router.version_heard:
                    break
        if refusals == len(sources):
            self.router.on_unsupported(self.clock())
        else:
            self.router.on_fetched(ring, self.clock())
            yield from self.start_chores()

    def _probe(self, member: Member) -> Steps[None]:
        outcome = yield self._ask(member.address)
        reply = None if isinstance(outcome, Failure) else outcome
        self.router.on_probed(member, reply, self.clock())
        verdict = "is used" if member.is_usable else "is not used"
        LOG.debug("the address %s of the node %s %s", member.address, member.name, verdict)

    def _ask(self, address: str) -> Call:
        ca, metadata = self.access(self.clock())
        return Call(address, ca, "GetRing", kv.RingRequest(), ASK_TIMEOUT, metadata)


class Scope(NamedTuple):
    """Where a call goes, and with which settings."""

    cluster: Cluster
    bucket: str
    hashed: bytes
    """The bucket as it counts for the position of a value."""
    settings: Settings

    @classmethod
    def of(cls, cluster: Cluster, bucket: object, settings: Settings) -> Scope:
        if not isinstance(bucket, str):
            raise TypeError(f"a bucket's name must be a str, not {type(bucket).__name__}")
        if not bucket:
            raise InvalidArgument('the name of the bucket is empty; name one, such as "default"')
        return cls(cluster, bucket, bucket.encode(), settings)

    def using(self, options: Options) -> Scope:
        if not options:
            return self
        return Scope(self.cluster, self.bucket, self.hashed, self.settings.updated(options))
