"""Runs the steps of calls on the caller's thread, and chores on threads of their own.

The interpreter must not end while one of our threads is inside gRPC. So all transports end their
chores before that. They still serve the calls of later exit handlers.
"""

from __future__ import annotations

import atexit
import contextlib
import threading
import weakref
from typing import Any

import grpc

from driftkv import _kv as kv
from driftkv._cluster import Cluster
from driftkv._links import Link, Links, is_forked, refuse_if_forked
from driftkv._status import CLOSED, Failure, from_status
from driftkv._steps import Answers, Call, Effect, Invoke, Pause, Sessions, Steps, T

# A chore ends as soon as its connection is closed. This bounds the wait if one does not.
_JOIN_TIMEOUT = 5.0


class Transport:
    """Threads may share it."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._links: Links[grpc.Channel] = Links(grpc)
        self._lock = threading.Lock()
        self._chores: list[threading.Thread] = []
        self._closed = threading.Event()
        _ALL.add(weakref.ref(self, _ALL.discard))

    def run(self, steps: Steps[T]) -> T:
        refuse_if_forked()
        outcome = None
        while True:
            try:
                effect = steps.send(outcome)
            except StopIteration as end:
                result: T = end.value
                return result
            outcome = self._perform(effect)

    def close(self) -> None:
        self._closed.set()
        self.rest()

    def rest(self) -> None:
        """Ends the chores and gives up all connections."""
        if is_forked():
            # They are those of the parent.
            return
        with self._lock:
            links, chores, self._chores = self._links, self._chores, []
            if not self._closed.is_set():
                self._links = Links(grpc)
        links.close()
        _close_unused(links)
        for chore in chores:
            chore.join(_JOIN_TIMEOUT)

    def _perform(self, effect: Effect) -> object:
        if isinstance(effect, Call):
            links, link = self._acquire(effect.address, effect.ca)
            return CLOSED if link is None else _call(links, link, effect, True)
        if isinstance(effect, Sessions):
            return self._sessions(effect)
        if isinstance(effect, Invoke):
            return effect.function(effect.argument)
        if isinstance(effect, Pause):
            return self._closed.wait(effect.seconds)
        self._spawn(effect.chore)
        return None

    def _acquire(
        self, address: str, ca: bytes | None
    ) -> tuple[Links[grpc.Channel], Link[grpc.Channel] | None]:
        while True:
            links = self._links
            link = links.acquire(address, ca, True)
            if link is not None or links is self._links:
                return links, link

    def _sessions(self, effect: Sessions) -> list[Answers]:
        with contextlib.ExitStack() as stack:
            sessions = []
            for address, requests in effect.requests.items():
                session = _Session(*self._acquire(address, effect.ca))
                stack.callback(session.end)
                session.begin(requests, effect)
                sessions.append(session)
            # Each Session needs a reader, or a silent node would use up the time of the others.
            readers = [
                threading.Thread(target=session.read, daemon=True) for session in sessions[1:]
            ]
            for reader in readers:
                reader.start()
            sessions[0].read()
            for reader in readers:
                reader.join()
            return [Answers(session.replies, session.failure) for session in sessions]

    def _spawn(self, chore: Steps[None]) -> None:
        # If no thread can be started, requests still work without the ring.
        with self._lock, contextlib.suppress(RuntimeError):
            if self._closed.is_set() or _EXITING.is_set():
                return
            arguments = (self._links, chore)
            thread = threading.Thread(
                target=self._do, args=arguments, name="driftkv-ring", daemon=True
            )
            thread.start()
            self._chores = [thread, *(other for other in self._chores if other.is_alive())]

    def _do(self, links: Links[grpc.Channel], chore: Steps[None]) -> None:
        links.begin_chore()
        outcome = None
        try:
            with contextlib.suppress(StopIteration):
                while not links.is_closed:
                    effect = chore.send(outcome)
                    if not isinstance(effect, Call):
                        outcome = self._perform(effect)
                    elif link := links.acquire(effect.address, effect.ca, False):
                        outcome = _call(links, link, effect, False)
        finally:
            links.end_chore(self._cluster.router.addresses())
            _close_unused(links)


class _Session:
    """One stream, from its first request to its status."""

    def __init__(self, links: Links[grpc.Channel], link: Link[grpc.Channel] | None) -> None:
        self._links = links
        self._link = link
        self._call: Any = None
        self.replies: list[kv.SessionReply] = []
        self.failure = CLOSED if link is None else None

    def begin(self, requests: list[kv.SessionRequest], effect: Sessions) -> None:
        if self._link is not None:
            self._call = self._link.session(iter(requests), effect.timeout, effect.metadata)

    def read(self) -> None:
        if self._link is None:
            return
        try:
            for reply in self._call:
                self.replies.append(reply)
        except grpc.RpcError as error:
            self.failure = _failure(self._link.address, error)

    def end(self) -> None:
        if self._call is not None:
            self._call.cancel()
        if self._link is not None:
            is_unconnected = self.failure is not None and self.failure.is_unconnected
            self._links.release(self._link, True, is_unconnected)
            _close_unused(self._links)


def _call(
    links: Links[grpc.Channel], link: Link[grpc.Channel], call: Call, is_user: bool
) -> object:
    is_unconnected = False
    try:
        return link.unary[call.method](call.request, call.timeout, call.metadata)
    except grpc.RpcError as error:
        failure = _failure(call.address, error)
        is_unconnected = failure.is_unconnected
        return failure
    except ValueError:
        # gRPC says so if the channel of a chore was closed just before its call.
        if is_user or not link.is_retired:
            raise
        return CLOSED
    finally:
        links.release(link, is_user, is_unconnected)
        if links.unused:
            _close_unused(links)


def _failure(address: str, error: grpc.RpcError) -> Failure:
    return from_status(address, error.code(), error.details(), error.trailing_metadata())


def _close_unused(links: Links[grpc.Channel]) -> None:
    for channel in links.take_unused():
        channel.close()


@atexit.register
def _at_exit() -> None:
    _EXITING.set()
    for reference in _ALL.copy():
        if transport := reference():
            transport.rest()


_ALL: set[weakref.ref[Transport]] = set()
_EXITING = threading.Event()
