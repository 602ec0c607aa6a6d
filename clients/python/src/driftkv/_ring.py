"""Which nodes a request should go to, and when to ask them for the ring.

Invariants: a node's own address is in a route only after it has answered there with the cluster's
id and its own name. Every route ends with the given addresses, so none is empty.
A chore is not marked as running. Its next time is put off instead, so it may be lost at any step.
Not here: the calls that fetch the ring (`_cluster`).
"""

from __future__ import annotations

import hashlib
import math
import re
from collections.abc import Sequence
from dataclasses import dataclass

from driftkv import _kv as kv
from driftkv._process import PROCESS

ASK_TIMEOUT = 2.0
_PAUSE_FIRST = 0.25
_PAUSE_MAX = 10.0
_ADDRESS = re.compile(r"(?:\[[0-9A-Fa-f:.]+\]|[\w.-]+):([0-9]{1,5})")
# These stand in the place of a partition, for routes that do not depend on the key.
_ANY, _LEADER, _NEAR = -1, -2, -3


@dataclass
class Member:
    """A node of the ring, and what is known of its own address."""

    cluster_id: bytes
    name: str
    address: str
    is_usable: bool = False
    is_probed: bool = False
    probe_at: float = 0.0
    pause: float = _PAUSE_FIRST


@dataclass(frozen=True)
class _Ring:
    reply: kv.RingReply
    members: list[Member]
    shift: int
    has_leader: bool


def is_address(text: str) -> bool:
    match = _ADDRESS.fullmatch(text)
    return match is not None and 0 < int(match[1]) < 65_536


def position(bucket: bytes, key: bytes) -> int:
    """The first 32 bits of a key's position. The bucket of a map begins with the byte 0xFF."""
    data = len(bucket).to_bytes(4, "big") + bucket + len(key).to_bytes(4, "big") + key
    return int.from_bytes(hashlib.md5(data, usedforsecurity=False).digest()[:4], "big")


class Router:
    """Threads share it. Changes take the lock of the process, and requests read without it."""

    def __init__(self, given: Sequence[str], zone: str, is_routing: bool) -> None:
        self._given = tuple(given)
        self._zone = zone
        self._is_routing = is_routing
        self._ring: _Ring | None = None
        self._routes: dict[int, tuple[str, ...]] = {}
        self._is_wanted = True
        self._fetch_at = 0.0
        self._fetch_pause = _PAUSE_FIRST
        self.version_heard = 0
        self._version = 0
        self.due_at = 0.0 if is_routing else math.inf
        """The time from which `take_chores` has something."""
        self.is_discovering = is_routing
        """Whether the ring is still expected, or the first probe of one of its nodes."""

    @property
    def has_leader(self) -> bool:
        return self._ring is not None and self._ring.has_leader

    def is_of_cluster(self, reply: kv.RingReply) -> bool:
        return self._ring is not None and self._ring.reply.cluster_id == reply.cluster_id

    def route(self, bucket: bytes, key: bytes | None, is_eventual: bool) -> tuple[str, ...]:
        """The addresses to try, best first. A listing has no key."""
        # Order: a change replaces the routes last, so a stale route is never put among new ones.
        routes, ring = self._routes, self._ring
        if ring is None:
            return self._given
        if key is None:
            place = _ANY
        elif ring.has_leader:
            place = _NEAR if is_eventual else _LEADER
        else:
            place = position(bucket, key) >> ring.shift
        route = routes.get(place)
        if route is None:
            route = routes[place] = self._plan(ring, place)
        return route

    def _plan(self, ring: _Ring, place: int) -> tuple[str, ...]:
        nodes, count = ring.reply.nodes, ring.reply.replication_factor
        everyone = range(len(nodes))
        near = [at for at in everyone if self._zone and nodes[at].zone == self._zone]
        leader = [at for at in everyone if nodes[at].name == ring.reply.leader]
        if place >= 0:
            owners = ring.reply.owners[place * count : (place + 1) * count]
            best = sorted(owners, key=lambda at: at not in near)
        elif place == _NEAR:
            best = sorted(near, key=lambda at: at not in leader) + leader
        else:
            best = leader if place == _LEADER else near

        def usable(indices: Sequence[int]) -> list[str]:
            return [ring.members[at].address for at in indices if ring.members[at].is_usable]

        return tuple(dict.fromkeys([*usable(best), *self._given, *usable(everyone)]))

    def addresses(self) -> set[str]:
        """The addresses whose connections are worth keeping."""
        return set(self.route(b"", None, False))

    def on_version(self, version: int) -> None:
        """A reply has shown a later layout than any before it."""
        with PROCESS.lock:
            self.version_heard = max(version, self.version_heard)
            self._is_wanted |= version > self._version
            self._schedule()

    def on_failure(self, address: str, now: float) -> None:
        """Avoids a node until it answers a probe. A given address is only tried later."""
        with PROCESS.lock:
            self._given = tuple(sorted(self._given, key=lambda given: given == address))
            for member in self._members():
                if member.address == address and member.is_usable:
                    member.is_usable, member.probe_at = False, now + _PAUSE_FIRST
            self._is_wanted = True
            self._changed()

    def take_chores(self, now: float) -> tuple[tuple[str, ...], list[Member]]:
        """The addresses to ask for the ring, if that is due, and the members to probe."""
        with PROCESS.lock:
            sources: tuple[str, ...] = ()
            if self._is_wanted and now >= self._fetch_at:
                sources = tuple(dict.fromkeys([*self._given, *self.route(b"", None, False)]))
                self._fetch_at = now + ASK_TIMEOUT * len(sources)
            due = [m for m in self._members() if not m.is_usable and now >= m.probe_at]
            for member in due:
                member.probe_at = now + ASK_TIMEOUT + member.pause
            self._schedule()
            return sources, due

    def on_fetched(self, reply: kv.RingReply | None, now: float) -> None:
        """Takes the ring from one of the sources. `None` says that none has given one."""
        with PROCESS.lock:
            if reply is not None and _is_whole(reply):
                self._adopt(reply)
                self._is_wanted = self._version < self.version_heard
            if not self._is_wanted:
                self._fetch_pause = _PAUSE_FIRST
            self._fetch_at = now + self._fetch_pause
            self._fetch_pause = min(self._fetch_pause * 2, _PAUSE_MAX)
            self._changed()

    def on_unsupported(self, now: float) -> None:
        """The nodes have no ring to give. A failure or a version will show that they changed."""
        with PROCESS.lock:
            self._is_wanted, self._fetch_at = False, now + _PAUSE_FIRST
            self.is_discovering = False
            self._schedule()

    def on_probed(self, member: Member, reply: kv.RingReply | None, now: float) -> None:
        """Takes what has answered at a member's own address, if anything has."""
        with PROCESS.lock:
            member.is_probed = True
            expected = (member.cluster_id, member.name)
            is_member = reply is not None and (reply.cluster_id, reply.answered_by) == expected
            if reply is not None and is_member and not reply.is_cut_off:
                member.is_usable, member.pause = True, _PAUSE_FIRST
            else:
                member.probe_at = now + member.pause
                member.pause = min(member.pause * 2, _PAUSE_MAX)
            self._changed()

    def _adopt(self, reply: kv.RingReply) -> None:
        if self._ring is not None and self._ring.reply.cluster_id != reply.cluster_id:
            self.version_heard = 0
        elif reply.version < self._version:
            return
        known = {(m.cluster_id, m.name, m.address): m for m in self._members()}
        members = []
        for node in reply.nodes:
            identity = (reply.cluster_id, node.name, node.address)
            probe_at = 0.0 if is_address(node.address) else math.inf
            members.append(known.get(identity) or Member(*identity, probe_at=probe_at))
        shift = 33 - reply.partitions.bit_length()
        self._ring, self._version = _Ring(reply, members, shift, bool(reply.leader)), reply.version

    def _members(self) -> list[Member]:
        return [] if self._ring is None else self._ring.members

    def _changed(self) -> None:
        self._routes = {}
        if self._ring is not None:
            members = self._ring.members
            self.is_discovering = any(not m.is_probed and m.probe_at < math.inf for m in members)
        self._schedule()

    def _schedule(self) -> None:
        if self._is_routing:
            probes = [member.probe_at for member in self._members() if not member.is_usable]
            self.due_at = min([self._fetch_at if self._is_wanted else math.inf, *probes])


def _is_whole(ring: kv.RingReply) -> bool:
    return (
        bin(ring.partitions).count("1") == 1
        and len(ring.owners) == ring.partitions * ring.replication_factor
        and max(ring.owners, default=math.inf) < len(ring.nodes)
    )
