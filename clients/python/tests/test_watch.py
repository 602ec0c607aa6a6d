"""The rules of watches against scripts, and their iterators and connections over real gRPC."""

from __future__ import annotations

import asyncio
import signal
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENCE, Node, eventually, finish, start
from grpc import StatusCode
from relay import relayed
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _links, _watch
from driftkv._status import Failure, from_status, silence

BUSY = Failure(driftkv.Overloaded, "overloaded")
OLD = Failure(driftkv.Unsupported, "")
STRANGER = Failure(driftkv.Unauthenticated, "who are you?")


def shows(value: bytes, bookmark: bytes = b"seen", is_changed: bool = True) -> kv.WatchReply:
    read = kv.GetReply(siblings=[kv.Sibling(value=value)])
    return kv.WatchReply(get=read, bookmark=bookmark, is_changed=is_changed)


def states(script: Script, count: int) -> list[bytes]:
    watching = _watch.of_value(script.scope, b"k")
    return [script.run(watching.next_state()).values[0] for _ in range(count)]


def test_each_call_has_the_last_bookmark_and_only_changes_are_yielded() -> None:
    script = Script(shows(b"a", b"1"), shows(b"a", b"2", is_changed=False), shows(b"b"))
    assert states(script, 2) == [b"a", b"b"]
    assert [call.request.since for call in script.calls] == [b"", b"1", b"2"]
    assert [call.timeout for call in script.calls] == [2.5, 35, 35]
    assert {call.request.get.options.timeout_ms for call in script.calls} == {5000}
    assert {call.request.wait_ms for call in script.calls} == {30_000}


def test_the_first_state_must_come_within_the_timeout() -> None:
    script = Script(BUSY, silence("b:1"))
    with pytest.raises(driftkv.Overloaded):
        states(script, 1)
    assert 4.4 < script.now <= 5


def test_after_the_first_state_a_watch_outlasts_any_outage_at_any_node() -> None:
    script = Script(shows(b"a"), *[BUSY, silence("a:1")] * 50, shows(b"b"))
    assert states(script, 2) == [b"a", b"b"]
    assert {call.address for call in script.calls[1:4]} == {"a:1", "b:1", "c:1"}


@pytest.mark.parametrize("details", ["Received http2 header with status: 404", ""])
def test_a_proxy_that_has_no_route_for_a_while_is_not_taken_for_old_nodes(details: str) -> None:
    no_route = from_status("a:1", StatusCode.UNIMPLEMENTED, details, ())
    script = Script(shows(b"a"), *[no_route] * 100, shows(b"b"))
    assert states(script, 2) == [b"a", b"b"]
    assert no_route.maybe_applied == bool(details)


@pytest.mark.parametrize(
    ("refusal", "words", "has_begun"),
    [(OLD, r"upgrade .* 0\.4\.0", False), (STRANGER, "who", False), (STRANGER, "who", True)],
)
def test_a_refusal_ends_a_watch_only_after_a_timeout(
    refusal: Failure, words: str, has_begun: bool
) -> None:
    script = Script(*[shows(b"a")] * has_begun, refusal)
    with pytest.raises(refusal.kind, match=words):
        states(script, 2)
    assert (5 if has_begun else 4.4) <= script.now < 5.6


def test_a_revoked_token_is_named_after_a_proxy_has_had_no_route() -> None:
    with pytest.raises(driftkv.Unauthenticated):
        states(Script(shows(b"a"), OLD, STRANGER), 2)


def test_refusals_with_a_long_wait_between_them_have_not_lasted() -> None:
    script = Script(shows(b"a"), STRANGER, silence("b:1"), STRANGER, shows(b"b"))
    assert states(script, 2) == [b"a", b"b"]


def test_refusals_between_other_answers_have_not_lasted() -> None:
    script = Script(shows(b"a"), *[STRANGER, STRANGER, BUSY] * 50, shows(b"b"))
    assert states(script, 2) == [b"a", b"b"]


def test_with_one_address_the_first_state_may_earn_the_whole_timeout() -> None:
    script = Script(shows(b"a"), addresses="a:1")
    script.scope.cluster.router.on_unsupported(0)
    states(script, 1)
    assert (script.calls[0].timeout, script.calls[0].extension) == (2.5, 2.5)


@pytest.mark.parametrize(
    ("seconds", "wait_ms", "best"), [(1, 30_000, "b:1"), (15, 7_500, "a:1"), (35, 30_000, "b:1")]
)
def test_a_call_that_a_proxy_cuts_shortens_one_wait_and_blames_no_node(
    seconds: float, wait_ms: int, best: str
) -> None:
    def breaks(_: object) -> Failure:
        script.now += seconds
        return Failure(driftkv.NoAnswer, "the stream was reset")

    script = Script(shows(b"a"), breaks, shows(b"a", is_changed=False), shows(b"b"))
    assert states(script, 2) == [b"a", b"b"]
    assert [call.request.wait_ms for call in script.calls[1:]] == [30_000, wait_ms, 30_000]
    assert script.calls[-1].address == best


@pytest.mark.parametrize("kind", [driftkv.PermissionDenied, driftkv.InvalidArgument])
def test_an_error_that_no_retry_mends_ends_a_watch_at_once(kind: type[driftkv.Error]) -> None:
    script = Script(shows(b"a"), Failure(kind, ""))
    with pytest.raises(kind):
        states(script, 2)
    assert len(script.calls) == 2


def test_after_a_bad_bookmark_a_watch_begins_anew() -> None:
    script = Script(shows(b"a"), Failure(driftkv.BadContext, ""), shows(b"b"))
    assert states(script, 2) == [b"a", b"b"]
    assert [call.request.since for call in script.calls] == [b"", b"seen", b""]


def test_each_kind_of_key_yields_what_its_read_returns(node: Node) -> None:
    with driftkv.connect(node.address, timeout=PATIENCE) as client:
        bucket = client.bucket()
        value, of_map = bucket.watch("k"), bucket.map("k").watch()
        counter, members = bucket.counter("k").watch(), bucket.set("k").watch()
        for number, text in enumerate("01"):
            assert next(value).values == [text.encode()]
            assert next(of_map) == driftkv.MapContent({text: b""}, {"": number})
            assert (next(counter), next(members)) == (number, {text})
            node.change()


def test_closing_a_watch_or_its_client_ends_its_call(node: Node) -> None:
    with ThreadPoolExecutor(2) as pool:
        with driftkv.connect(node.address, timeout=PATIENCE) as client:
            other = pool.submit(lambda: list(client.bucket().watch("k")))
            with client.bucket().counter("k").watch() as watch:
                seen = pool.submit(lambda: list(watch))
                node.await_watches(2)
            assert seen.result(PATIENCE) == [0]
            node.await_watches(1)
        with pytest.raises(driftkv.Closed):
            other.result(PATIENCE)
    node.await_watches(0)


def test_a_cancelled_task_ends_its_call_and_the_watch_goes_on_from_there(node: Node) -> None:
    async def main() -> None:
        client = driftkv.aio.connect(node.address, timeout=PATIENCE)
        async with client, client.bucket().counter("k").watch() as watch:
            assert await watch.__anext__() == 0
            task = asyncio.create_task(watch.__anext__())
            await asyncio.to_thread(node.await_watches, 1)
            task.cancel()
            await asyncio.to_thread(node.await_watches, 0)
            assert task.cancelled()
            node.change()
            assert await watch.__anext__() == 1
            task = asyncio.create_task(watch.__anext__())
            await asyncio.to_thread(node.await_watches, 1)
            await watch.close()
            with pytest.raises(StopAsyncIteration):
                await task

    asyncio.run(main())


def test_ctrl_c_ends_the_call_of_a_watch(node: Node) -> None:
    program = """
        import signal, sys
        # The node sees the call before gRPC has returned it, and until then nobody can cancel it.
        def interrupt_the_wait(number, frame):
            if frame.f_code.co_name == 'sleep':
                signal.signal(number, lambda *_: None)
                raise KeyboardInterrupt
        signal.signal(signal.SIGINT, interrupt_the_wait)
        watch = driftkv.connect(**NODE).bucket().counter('k').watch()
        try:
            list(watch)
        except KeyboardInterrupt:
            sys.stdin.read()
            print(next(watch))
    """
    process = start(node, program)
    node.await_watches(1)

    def is_cancelled() -> bool:
        if node.watches:
            process.send_signal(signal.SIGINT)
        return not node.watches

    eventually("the call ends", is_cancelled)
    node.change()
    assert finish(process) == ("1\n", "", 0)


def test_a_program_ends_quietly_while_a_thread_watches(node: Node) -> None:
    program = """
        import sys, threading
        watch = driftkv.connect(**NODE).bucket().watch('k')
        threading.Thread(target=list, args=[watch], daemon=True).start()
        sys.stdin.read()
    """
    process = start(node, program)
    node.await_watches(1)
    assert finish(process) == ("", "", 0)


def test_watches_have_connections_of_their_own_which_close_when_idle(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def follow(bucket: driftkv.aio.Bucket) -> None:
        async for number in bucket.counter("k").watch():
            if number:
                break

    async def main(address: str) -> None:
        async with driftkv.aio.connect(address, timeout=PATIENCE, routing=False) as client:
            await client.bucket().get("k")
            tasks = asyncio.gather(*(follow(client.bucket()) for _ in range(101)))
            await asyncio.to_thread(node.await_watches, 101)
            assert max(Counter(node.watches).values()) <= 100
            assert node.connections[0] not in node.watches
            node.change()
            await tasks
            first, *others = relay.connections
            eventually("idle ones are closed", lambda: all(one.is_closed for one in others))
            assert not first.is_closed

    monkeypatch.setattr(_links, "IDLE_TIMEOUT", 0.1)
    with relayed(node.address) as relay:
        asyncio.run(main(relay.address))
