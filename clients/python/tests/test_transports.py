"""Threads, tasks, signals and exits, over real gRPC."""

from __future__ import annotations

import asyncio
import inspect
import signal
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from conftest import PATIENCE, Node, eventually, finish, start
from opentelemetry import trace

import driftkv
from driftkv import _kv as kv
from driftkv import _links
from driftkv._status import Failure
from driftkv._steps import Call


def test_both_flavours_have_the_same_calls_and_words() -> None:
    def described(thing: object) -> object:
        parameters = inspect.signature(thing).parameters if callable(thing) else {}
        return inspect.getdoc(thing), list(parameters.values())

    for name in driftkv.aio.__all__:
        pair = getattr(driftkv, name), getattr(driftkv.aio, name)
        blocking, aio = (
            {call: described(getattr(thing, call)) for call in dir(thing) if call[0] != "_"}
            for thing in pair
        )
        assert (described(pair[0]), blocking) == (described(pair[1]), aio)


def test_threads_share_a_client(node: Node) -> None:
    keys = [str(at) for at in range(100)]
    with driftkv.connect(node.address, timeout=PATIENCE) as client, ThreadPoolExecutor(8) as pool:
        assert list(pool.map(client.bucket().get, keys)) == [key.encode() for key in keys]
        assert len(client.bucket().get("large") or b"") == 5 << 20
    assert "driftkv-ring" not in [thread.name for thread in threading.enumerate()]


def test_a_write_without_a_connection_is_certainly_not_applied() -> None:
    # The client reads this from the words of gRPC, so each release of it must show them.
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{unused.getsockname()[1]}"
        with driftkv.connect(address) as client:
            call = Call(address, None, "Put", kv.PutRequest(), PATIENCE, ())
            failure = client._transport._perform(call)
    assert isinstance(failure, Failure)
    assert (failure.kind, failure.maybe_applied) == (driftkv.NoAnswer, False)


def test_close_lets_an_attempt_end_and_refuses_the_next(node: Node) -> None:
    client = driftkv.connect(node.address, timeout=PATIENCE)
    with ThreadPoolExecutor(1) as pool:
        read = pool.submit(client.bucket().get, "held")
        node.held.get(timeout=PATIENCE)
        client.close()
        node.release.set()
        assert read.result() == b"held"
    with pytest.raises(driftkv.Closed):
        client.bucket().get("k")


def test_a_finalizer_under_the_lock_can_close_a_client_and_never_hangs(node: Node) -> None:
    program = """
        import gc, sys
        from driftkv._process import PROCESS
        def pages(client):
            with client:
                try:
                    yield client.bucket().get('k')
                finally:
                    try:
                        client.bucket().get('k')
                    except RuntimeError as error:
                        print('finalizer' in str(error))
        gc.disable()
        cycle = [pages(driftkv.connect(**NODE))]
        cycle += [next(cycle[0]), cycle]
        del cycle
        with PROCESS.lock:
            gc.collect()
        print(driftkv.connect(**NODE).bucket().get('k'))
    """
    assert finish(start(node, program)) == ("True\nb'k'\n", "", 0)


def test_a_finalizer_on_the_thread_of_grpc_can_close_its_client(
    node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    def finalize() -> None:
        client.close()
        closed.set()

    monkeypatch.setattr(_links, "_JOIN_TIMEOUT", 0.1)
    client, closed = driftkv.connect(node.address, routing=False), threading.Event()
    call = Call(node.address, None, "Watch", kv.WatchRequest(since=b"0"), 10 * PATIENCE, ())
    first = client._transport.begin(call, finalize)
    other = client._transport.begin(call, lambda: None)
    node.await_watches(2)
    first.cancel()
    assert closed.wait(PATIENCE)
    eventually("the other watch has ended", lambda: other.poll() is None)


def test_close_does_the_same_with_asyncio(node: Node) -> None:
    async def main() -> None:
        async with driftkv.aio.connect(node.address, timeout=PATIENCE) as client:
            read = asyncio.create_task(client.bucket().get("held"))
            await asyncio.to_thread(node.held.get, timeout=PATIENCE)
        node.release.set()
        assert await read == b"held"
        assert asyncio.all_tasks() == {asyncio.current_task()}
        with pytest.raises(driftkv.Closed):
            await client.bucket().get("k")

    asyncio.run(main())


@pytest.mark.parametrize("is_many", [False, True])
def test_a_cancelled_task_ends_its_call_and_leaves_the_client_usable(
    node: Node, is_many: bool
) -> None:
    async def main() -> None:
        bucket = driftkv.aio.connect(node.address, timeout=10 * PATIENCE).bucket()
        task = asyncio.create_task(bucket.get_many(["held"]) if is_many else bucket.get("held"))
        ended = await asyncio.to_thread(node.held.get, timeout=PATIENCE)
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert await asyncio.to_thread(ended.wait, PATIENCE)
        assert await bucket.get_many(["k"]) == {"k": b"k"}

    asyncio.run(main())


def test_one_client_serves_several_loops_and_awaits_its_callbacks(node: Node) -> None:
    async def shout(old: bytes | None) -> bytes:
        return (old or b"").upper()

    bucket = driftkv.aio.connect(node.address, timeout=PATIENCE).bucket()
    assert [asyncio.run(bucket.update(key, shout)) for key in "ab"] == [b"A", b"B"]


def test_loops_that_are_closed_without_a_shutdown_share_one_connection(node: Node) -> None:
    bucket = driftkv.aio.connect(node.address, timeout=PATIENCE).bucket()
    for _ in range(5):
        loop = asyncio.new_event_loop()
        assert loop.run_until_complete(bucket.get("k")) == b"k"
        loop.close()
    assert len(set(node.connections)) == 1


def test_importing_the_plugin_of_pytest_does_not_import_grpc(node: Node) -> None:
    program = """
        import sys, driftkv.pytest_plugin
        print({'grpc', 'google.protobuf'} & set(sys.modules))
        assert all(hasattr(driftkv, name) and name in dir(driftkv) for name in driftkv.__all__)
    """
    assert finish(start(node, program)) == ("set()\n", "", 0)


def test_the_current_span_is_passed_on_unless_another_is_given(node: Node) -> None:
    span = trace.NonRecordingSpan(trace.SpanContext(10, 11, False, trace.TraceFlags(1)))
    given = f"00-{1:032x}-{2:016x}-00"
    with driftkv.connect(node.address, timeout=PATIENCE) as client:
        client.bucket().get("k")
        with trace.use_span(span):
            client.bucket().get("k")
            client.bucket().get("k", traceparent=given)
    assert node.traceparents == [None, f"00-{10:032x}-{11:016x}-01", given]


@pytest.mark.parametrize(
    "program",
    [
        "print(driftkv.connect(**NODE).bucket().get('k'))",
        "print(asyncio.run(driftkv.aio.connect(**NODE).bucket().get('k')))",
    ],
)
def test_a_program_ends_quietly_without_close(node: Node, program: str) -> None:
    assert finish(start(node, program)) == ("b'k'\n", "", 0)


@pytest.mark.parametrize("call", ["get('held')", "get_many(['held'])"])
def test_ctrl_c_interrupts_a_call_and_leaves_the_client_usable(node: Node, call: str) -> None:
    program = f"""
        import signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        bucket = driftkv.connect(**NODE).bucket()
        try:
            bucket.{call}
        except KeyboardInterrupt:
            print(bucket.get('k'))
    """
    process = start(node, program)
    node.held.get(timeout=PATIENCE)
    process.send_signal(signal.SIGINT)
    assert finish(process) == ("b'k'\n", "", 0)
