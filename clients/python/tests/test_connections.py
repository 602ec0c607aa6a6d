"""Slow and silent connections over real gRPC, and the bytes that a batch has in flight."""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from conftest import PATIENCE, Node, eventually
from relay import relayed
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _links, _sessions, _unary, _values
from driftkv._sessions import WINDOW_BYTES_MIN, Window
from driftkv._steps import Call, Sessions
from driftkv._waiting import Operation


class Clock:
    """Lets a test skip time for the attempts and the Sessions, but not for gRPC."""

    skipped = 0.0

    def monotonic(self) -> float:
        return time.monotonic() + self.skipped


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    clock = Clock()
    for module in (_links, _sessions, _unary):
        monkeypatch.setattr(module, "time", clock)
    return clock


def outcome_of(operation: Operation) -> Any:
    eventually("the operation has ended", lambda: operation.poll() is None)
    operation.cancel()
    return operation.outcome


def has_value(bucket: Any, call: str, timeout: float) -> bool:
    """Whether one call of either flavour succeeds in that time."""
    try:
        outcome = getattr(bucket, call)(["k"] if call == "get_many" else "k", timeout=timeout)
        outcome = asyncio.run(outcome) if asyncio.iscoroutine(outcome) else outcome
    except (driftkv.NoAnswer, driftkv.Incomplete):
        return False
    return outcome in (b"k", {"k": b"k"})


@pytest.mark.parametrize(
    ("flavour", "call"), [(driftkv, "get"), (driftkv, "get_many"), (driftkv.aio, "get")]
)
def test_a_silent_connection_is_replaced_and_closed(node: Node, flavour: Any, call: str) -> None:
    with relayed(node.address) as relay:
        bucket = flavour.connect(relay.address, routing=False).bucket()
        assert has_value(bucket, call, PATIENCE)
        relay.connections[0].is_passing.clear()
        # The keepalive would notice the silence only after 15 s.
        assert has_value(bucket, call, 4)
        eventually("the silent connection is closed", lambda: relay.connections[0].is_closed)


def test_with_one_address_an_attempt_has_half_of_the_time_and_may_earn_the_rest() -> None:
    script = Script(kv.GetReply(), addresses="a:1")
    script.scope.cluster.router.on_unsupported(0)
    script.run(_values.get(script.scope, "k", None))
    assert (script.calls[0].timeout, script.calls[0].extension) == (2.5, 2.5)


def test_an_attempt_is_extended_if_its_connection_answers_others(node: Node) -> None:
    call = Call(node.address, None, "Get", kv.GetRequest(key=b"held"), 1e-6, (), PATIENCE)
    with driftkv.connect(node.address, timeout=PATIENCE, routing=False) as client:
        attempt = client._transport.begin(call, lambda: None)
        node.held.get(timeout=PATIENCE)
        client.bucket().get("k")
        assert attempt.poll() == math.inf
        node.release.set()
        eventually("the attempt has ended", lambda: attempt.poll() is None)
    assert attempt.outcome.siblings[0].value == b"held"


def test_a_large_request_is_preceded_by_a_probe(node: Node) -> None:
    with driftkv.connect(node.address, timeout=10 * PATIENCE, routing=False) as client:
        client.bucket().put("small", "v")
        assert node.check_count == 0
        client.bucket().put("large", b"v" * (1 << 20))
        eventually("the probe has come", lambda: node.check_count)


@pytest.mark.parametrize("winner", [0, 1])
def test_a_read_that_seems_silent_goes_on_beside_its_repetition(
    node: Node, clock: Clock, winner: int
) -> None:
    with (
        relayed(node.address, held_count=math.inf) as relay,
        driftkv.connect(relay.address, timeout=PATIENCE, routing=False) as client,
    ):
        call = Call(relay.address, None, "Get", kv.GetRequest(key=b"k"), PATIENCE, (), PATIENCE)
        first = client._transport.begin(call, lambda: None)
        eventually("the client dials", lambda: relay.connections)
        relay.connections[0].is_passing.set()
        outcome_of(first)
        relay.connections[0].is_passing.clear()
        attempt = client._transport.begin(call, lambda: None)
        clock.skipped = PATIENCE
        eventually("it dials again", lambda: attempt.poll() and len(relay.connections) == 2)
        relay.connections[winner].is_passing.set()
        assert outcome_of(attempt).siblings[0].value == b"k"
        eventually("the old connection is closed", lambda: relay.connections[0].is_closed)


def held(number: int, is_read: bool) -> list[kv.SessionRequest]:
    if is_read:
        return [kv.SessionRequest(id=number, get=kv.GetRequest(key=b"held"))]
    put = kv.PutRequest(key=b"held", value=b"v" * WINDOW_BYTES_MIN)
    return [kv.SessionRequest(id=number, put=put)]


def test_a_session_that_has_its_headers_gets_the_whole_time(node: Node, clock: Clock) -> None:
    effect = Sessions({node.address: held(0, True)}, None, 10 * PATIENCE, (), 10 * PATIENCE)
    with driftkv.connect(node.address, routing=False) as client:
        batch = client._transport.begin(effect, lambda: None)
        eventually("it is extended", lambda: (batch.poll() or 0) > effect.timeout)
        clock.skipped = effect.timeout
        assert batch.poll() != math.inf
        node.release.set()
        assert [(len(one.replies), one.failure) for one in outcome_of(batch)] == [(1, None)]


@pytest.mark.parametrize("is_read", [False, True])
def test_nodes_share_a_window_and_their_time_begins_with_their_turn(
    node: Node, clock: Clock, is_read: bool
) -> None:
    with contextlib.ExitStack() as stack:
        relays = [stack.enter_context(relayed(node.address)) for _ in range(2)]
        client = stack.enter_context(driftkv.connect(node.address, routing=False))
        requests = {relay.address: held(at, is_read) for at, relay in enumerate(relays)}
        batch: Any = client._transport.begin(Sessions(requests, None, PATIENCE, ()), lambda: None)
        first = node.held.get(timeout=PATIENCE)
        eventually("both have answered", lambda: all(one._has_headers for one in batch._sessions))
        clock.skipped = PATIENCE
        batch.poll()
        assert first.wait(PATIENCE)
        node.held.get(timeout=PATIENCE)
        batch.poll()
        node.release.set()
        assert sorted(len(one.replies) for one in outcome_of(batch)) == [0, 1]


def test_a_slow_connection_outlives_its_call_and_serves_a_later_one(node: Node) -> None:
    with relayed(node.address, held_count=math.inf) as relay, ThreadPoolExecutor(1) as pool:
        client = driftkv.connect(relay.address, routing=False)
        with client:
            assert not has_value(client.bucket(), "get", 0.2)
            later = pool.submit(has_value, client.bucket(), "get", 4 * PATIENCE)
            eventually("the client dials again", lambda: len(relay.connections) > 1)
            relay.connections[0].is_passing.set()
            assert later.result(PATIENCE)


def test_a_connection_that_never_opens_does_not_hold_up_the_next(node: Node) -> None:
    with (
        relayed(node.address, held_count=1) as relay,
        driftkv.connect(relay.address, routing=False) as client,
    ):
        assert has_value(client.bucket(), "get", 4)


def fill(window: Window, size: int, now: float) -> int:
    count = 0
    while window.has_room(size):
        window.on_request(count, size, now)
        count += 1
    return count


@pytest.mark.parametrize(("delay", "count"), [(0.01, 8), (2.0, 4)])
def test_the_window_grows_only_while_replies_are_quick(delay: float, count: int) -> None:
    window, size = Window(0), WINDOW_BYTES_MIN // 4
    assert fill(window, size, 0) == 4
    for number in range(4):
        window.on_reply(number, 0, delay)
    assert fill(window, size, delay) == count


def test_large_requests_and_large_replies_go_one_at_a_time() -> None:
    assert fill(Window(0), 2 * WINDOW_BYTES_MIN, 0) == 1
    window = Window(0)
    window.on_request(0, 10, 0)
    window.on_reply(0, WINDOW_BYTES_MIN, 2)
    assert fill(window, 10, 2) == 1
