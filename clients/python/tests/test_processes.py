"""Forks and gevent, over real gRPC. tests/clients/test_servers.py runs the real servers."""

from __future__ import annotations

import inspect
import sys

import pytest
from conftest import PATIENCE, Node, finish, start

PATCH = "from gevent import monkey; monkey.patch_all()\n"
OFF = {"GRPC_ENABLE_FORK_SUPPORT": "0"}
# A child that hangs is ended by its alarm.
IN_CHILD = f"""
import signal, sys, warnings
warnings.simplefilter('ignore', DeprecationWarning)
def in_child(work, end=sys.exit):
    if (child := os.fork()) == 0:
        signal.alarm({PATIENCE // 2})
        print(work(), flush=True)
        end(0)
    assert os.waitpid(child, 0)[1] == 0
"""


def printed(node: Node, *parts: str, **variables: str) -> str:
    program = "\n".join(map(inspect.cleandoc, parts))
    output, errors, status = finish(start(node, program, **variables))
    assert status == 0, errors
    assert "Traceback" not in errors
    return output


def test_parent_and_child_both_use_a_client_that_was_made_before_the_fork(node: Node) -> None:
    program = """
        bucket = driftkv.connect(**NODE).bucket()
        in_child(lambda: bucket.get('child'))
        print(bucket.get('parent'))
    """
    assert printed(node, IN_CHILD, program) == "b'child'\nb'parent'\n"


@pytest.mark.parametrize(
    ("prelude", "variables"),
    [
        ("", {}),
        (PATCH, {}),
        ("", OFF),
        ("", {"GRPC_ENABLE_FORK_SUPPORT": "1"}),
    ],
    ids=["threads", "gevent", "without_fork_support", "with_fork_support"],
)
def test_a_fork_interrupts_calls_only_for_a_moment(
    node: Node, prelude: str, variables: dict[str, str]
) -> None:
    program = """
        import select, threading
        bucket, seen = driftkv.connect(**NODE).bucket(), []
        watch = bucket.counter('k').watch()
        next(watch)
        calls = [lambda: next(watch), lambda: bucket.get('held'), lambda: bucket.get_many(['held'])]
        threads = [
            threading.Thread(target=lambda call=call: seen.append(call()), daemon=True)
            for call in calls
        ]
        for thread in threads:
            thread.start()
        select.select([sys.stdin], [], [])
        for _ in range(3):
            in_child(lambda: (bucket.get('a'), bucket.get_many(['b'])))
        print('forked', flush=True)
        for thread in threads:
            thread.join()
        print(sorted(map(str, seen)))
    """
    process = start(node, "\n".join([prelude, IN_CHILD, inspect.cleandoc(program)]), **variables)
    try:
        node.await_watches(1)
        for _ in range(2):
            node.held.get(timeout=PATIENCE)
        assert process.stdin is not None
        print(file=process.stdin, flush=True)
        assert process.stdout is not None
        lines = [process.stdout.readline() for _ in range(4)]
    finally:
        node.release.set()
        node.change()
        output, errors, status = finish(process)
    assert lines == ["(b'a', {'b': b'b'})\n"] * 3 + ["forked\n"], errors
    assert (output, status) == (f"{sorted(map(str, [1, b'held', {'held': b'held'}]))}\n", 0), errors


def test_a_running_loop_can_fork_while_a_task_watches(node: Node) -> None:
    program = """
        import multiprocessing
        bucket = driftkv.aio.connect(**NODE).bucket()
        async def main():
            watch = bucket.watch('k')
            await watch.__anext__()
            task = asyncio.ensure_future(watch.__anext__())
            await bucket.get('k')
            child = multiprocessing.get_context('fork').Process(
                target=lambda: print(asyncio.run(bucket.get('child')))
            )
            child.start()
            child.join()
            print(await bucket.get('parent'), task.done())
        asyncio.run(main())
    """
    assert printed(node, program) == "b'child'\nb'parent' False\n"


def test_a_fork_without_hooks_is_refused_with_advice(node: Node) -> None:
    program = """
        import ctypes
        bucket = driftkv.connect(**NODE).bucket()
        bucket.get('k')
        if ctypes.PyDLL(None).fork() == 0:
            try:
                bucket.get('child')
            except RuntimeError as error:
                print(error, flush=True)
            os._exit(0)
        os.wait()
    """
    assert "lazy-apps" in printed(node, program, **OFF)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux shows the threads of gRPC")
@pytest.mark.parametrize(("support", "words"), [({}, "b'child'"), (OFF, "do not turn off")])
def test_if_another_library_keeps_grpc_running_a_fork_needs_its_support(
    node: Node, support: dict[str, str], words: str
) -> None:
    program = """
        import grpc
        def get():
            try:
                return bucket.get('child')
            except RuntimeError as error:
                return error
        other = grpc.insecure_channel(NODE['address'])
        bucket = driftkv.connect(**NODE).bucket()
        bucket.get('k')
        # Closing the other channel at the exit could hang.
        in_child(get, os._exit)
    """
    assert words in printed(node, IN_CHILD, program, **support)


@pytest.mark.parametrize("before", ["", "driftkv.connect(**NODE, routing=False).bucket().get('k')"])
def test_under_gevent_calls_that_wait_hold_up_no_other(node: Node, before: str) -> None:
    program = """
        import gevent, socket
        # These need more threads than gevent's own pool has.
        buckets = [driftkv.connect(**NODE).bucket() for _ in range(12)]
        watches = [bucket.watch('k') for bucket in buckets]
        waiting = [gevent.spawn(bucket.get, 'held') for bucket in buckets]
        waiting += [gevent.spawn(list, watch) for watch in watches if next(watch)]
        gevent.sleep(0)
        print(buckets[0].get_many(['a', 'b']), bool(socket.getaddrinfo('localhost', 1)))
        assert not any(greenlet.dead for greenlet in waiting)
        gevent.killall(waiting)
        print(buckets[0].get('k'))
    """
    assert printed(node, before, PATCH, program) == "{'a': b'a', 'b': b'b'} True\nb'k'\n"
