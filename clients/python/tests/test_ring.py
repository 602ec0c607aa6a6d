"""Which addresses requests go to, as the ring and the nodes change."""

from __future__ import annotations

import hashlib

from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _values
from driftkv._ring import Router, position
from driftkv._status import Failure
from driftkv._steps import Call

NAMES = ("x", "y", "z")


def ring(
    by: str = "x", *, version: int = 1, leader: str = "", cluster: bytes = b"ours"
) -> kv.RingReply:
    return kv.RingReply(
        version=version,
        cluster_id=cluster,
        partitions=1,
        replication_factor=2,
        nodes=[kv.RingNode(name=name, zone=f"zone-{name}", address=f"{name}:1") for name in NAMES],
        owners=[1, 2],
        leader=leader,
        answered_by=by,
    )


def probed(zone: str = "", leader: str = "") -> Router:
    router = Router(["given:1"], zone, True)
    router.on_fetched(ring(leader=leader), 0)
    for member in router.take_chores(0)[1]:
        router.on_probed(member, ring(member.name), 0)
    return router


def first(router: Router, is_eventual: bool = False) -> str:
    return router.route(b"b", b"k", is_eventual)[0]


def get_and_do_chores(script: Script) -> list[str]:
    """Returns the address of the get, and then those that were asked for the ring."""
    script.calls.clear()
    script.run(_values.get(script.scope, "k", None))
    while script.chores:
        script.run(script.chores.pop(0))
    return [call.address for call in script.calls]


def test_a_position_is_that_of_the_contract() -> None:
    digest = hashlib.md5(b"\0\0\0\5carts\0\0\0\3ada").hexdigest()
    assert position(b"carts", b"ada") == int(digest[:8], 16)


def test_owners_come_first_and_those_of_the_own_zone_before_the_others() -> None:
    assert probed().route(b"b", b"k", False) == ("y:1", "z:1", "given:1", "x:1")
    assert first(probed("zone-z")) == "z:1"
    assert first(probed("zone-x")) == "y:1"


def test_a_leader_gets_all_but_the_eventual_reads_of_another_zone() -> None:
    router = probed("zone-z", leader="x")
    assert (first(router), first(router, is_eventual=True)) == ("x:1", "z:1")
    assert first(probed(leader="x"), is_eventual=True) == "x:1"


def test_a_node_that_failed_is_avoided_until_it_answers_as_itself() -> None:
    router = probed()
    router.on_failure("y:1", 0)
    for now, reply in enumerate([None, ring("z"), ring("y", cluster=b"other"), ring("y")], 1):
        assert first(router) == "z:1"
        (member,) = router.take_chores(now * 20)[1]
        router.on_probed(member, reply, now * 20)
    assert first(router) == "y:1"


def test_a_chore_that_is_lost_is_given_out_again() -> None:
    router = Router(["given:1"], "", True)
    assert [router.take_chores(now)[0] for now in (0, 1, 3)] == [("given:1",), (), ("given:1",)]


def test_a_ring_that_is_older_or_damaged_is_ignored() -> None:
    router, damaged = probed(), ring(version=2, leader="x")
    damaged.owners[0] = 3
    for reply in (ring(version=0, leader="x"), damaged, kv.RingReply(version=2)):
        router.on_fetched(reply, 0)
        assert first(router) == "y:1"


def test_the_ring_is_fetched_once_and_again_for_a_later_version() -> None:
    version = 1

    def answer(call: Call) -> object:
        if call.method == "Get":
            return kv.GetReply(layout_version=version)
        return ring(call.address[0], version=version, leader="z" if version > 1 else "")

    script = Script(answer, addresses="given:1")
    assert get_and_do_chores(script) == ["given:1", "given:1", "x:1", "y:1", "z:1"]
    script.now += 60
    assert get_and_do_chores(script) == ["y:1"]
    version = 2
    assert get_and_do_chores(script) == ["y:1"]
    assert get_and_do_chores(script) == ["y:1", "given:1"]
    assert get_and_do_chores(script) == ["z:1"]


def test_nodes_without_a_ring_are_asked_only_once() -> None:
    refusal = Failure(driftkv.Unsupported, "")
    script = Script(
        lambda call: kv.GetReply() if call.method == "Get" else refusal, addresses="a:1"
    )
    assert get_and_do_chores(script) == ["a:1", "a:1"]
    script.now += 60
    assert get_and_do_chores(script) == ["a:1"]
