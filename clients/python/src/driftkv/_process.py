"""Takes gRPC out of the process before it forks or exits.

A child inherits the state of gRPC without its threads, and would hang now and then. But gRPC shuts
down with its last channel. So all clients close their connections before a fork, and both processes
dial anew afterwards. Attempts that this interrupts are repeated, as their outcome is unknown.
Another library, or an attempt to connect, can keep gRPC running. It then gets over the fork by its
own handlers, which work while it is idle.

The interpreter must not end while one of our threads is inside gRPC. So the same happens at exit.
Clients still serve the calls of later exit handlers.
"""

from __future__ import annotations

import atexit
import math
import os
import threading
import time
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING

from driftkv import _gevent, _native

if TYPE_CHECKING:
    from driftkv._links import Links

# Attempts get this long to end by themselves, so that frequent forks cannot starve them.
_GRACE = 0.25
# Calls leave gRPC as soon as their channel is closed. This bounds the wait if one does not.
_LEAVE_TIMEOUT = 5.0
# gRPC usually shuts down within 10 ms of its last channel, but older releases may take a second.
_SHUTDOWN_USUAL = 0.25
_SHUTDOWN_LONGEST = 1.5
_LOOK_EVERY = 0.001


class Process:
    """What all clients of a process share."""

    def __init__(self) -> None:
        self._renew_lock()
        self.fork_count = 0
        """How many threads are about to fork."""
        self.is_exiting = False
        self.closed_at = -math.inf
        """When a channel was last closed."""
        self._id = os.getpid()
        self._clients: set[weakref.ref[Links]] = set()
        self._inherited: list[Links] = []
        self._is_following = False
        self._is_doomed_in_child = False
        self._obstacle = ""

    def _renew_lock(self) -> None:
        self.lock = threading.RLock()
        """Guards the links and the routes of all clients. A child gets a new one."""
        self._condition = threading.Condition(self.lock)

    def is_locked_here(self) -> bool:
        """Whether the caller holds the lock. It is then a finalizer or a signal handler."""
        try:
            # A lock has no other public call that tells its owner.
            self._condition.notify()
        except RuntimeError:
            return False
        return True

    def add(self, links: Links) -> None:
        self._clients.add(weakref.ref(links, self._clients.discard))

    def follow_forks(self) -> None:
        """Order: call this after making a channel. gRPC's own hook must run after ours."""
        if not self._is_following and hasattr(os, "register_at_fork"):
            self._is_following = True
            os.register_at_fork(
                before=self._before_fork,
                after_in_parent=self._after_fork,
                after_in_child=self.is_usable,
            )

    def is_usable(self) -> bool:
        """Whether gRPC works here. It also notices the forks of C code, which run no hooks."""
        if self._id != os.getpid():
            self._renew_lock()
            self.fork_count = 0
            # These are kept for ever, because even closing them could hang.
            self._inherited = [links for links in self._all() if not links.is_empty()]
            if self._inherited:
                self._obstacle = "load the application after the fork (lazy-apps in uWSGI)"
            elif self._is_doomed_in_child:
                self._obstacle = "do not turn off GRPC_ENABLE_FORK_SUPPORT"
            self._id = os.getpid()
        return not self._obstacle

    def check(self) -> None:
        if not self.is_usable():
            raise RuntimeError(
                "this process was forked while gRPC was running, and calls of driftkv would hang "
                f"now and then; {self._obstacle}"
            )
        if self.is_locked_here():
            raise RuntimeError(
                "this finalizer or signal handler has interrupted driftkv, so its call would hang; "
                "only close() is safe there"
            )

    def _before_fork(self) -> None:
        is_usable = self.is_usable()
        with self.lock:
            self.fork_count += 1
        if is_usable:
            self._leave_grpc(_GRACE, _LEAVE_TIMEOUT)
            self._await_shutdown()

    def _await_shutdown(self) -> None:
        is_needed = _native.is_fork_support_off()
        end = self.closed_at + (_SHUTDOWN_LONGEST if is_needed else _SHUTDOWN_USUAL)
        is_visible = _native.are_threads_visible()
        _wait(lambda: is_visible and not _native.has_threads(), end - time.monotonic())
        # On a busy machine, it may still be shutting down.
        _wait(_native.is_asleep, _SHUTDOWN_LONGEST)
        self._is_doomed_in_child = is_needed and _native.has_threads()

    def _after_fork(self) -> None:
        with self.lock:
            # The hooks may have been registered while the fork was under way.
            self.fork_count = max(self.fork_count - 1, 0)

    def at_exit(self) -> None:
        self.is_exiting = True
        if self.is_usable():
            self._leave_grpc(0.0, _GRACE)

    def _leave_grpc(self, grace: float, timeout: float) -> None:
        clients = self._all()

        def are_empty() -> bool:
            return all(links.is_empty() for links in clients)

        for links in clients:
            links.wind_down()
        _wait(are_empty, grace)
        for links in clients:
            links.abort()
        _wait(are_empty, timeout)
        _wait(_gevent.is_idle, _GRACE)

    def _all(self) -> list[Links]:
        return [links for reference in self._clients.copy() if (links := reference())]


def _wait(is_so: Callable[[], bool], seconds: float) -> None:
    """Polls, because that suits threads and greenlets alike, and leaves no lock to the child."""
    deadline = time.monotonic() + seconds
    while not is_so() and time.monotonic() < deadline:
        time.sleep(_LOOK_EVERY)


PROCESS = Process()
atexit.register(PROCESS.at_exit)
