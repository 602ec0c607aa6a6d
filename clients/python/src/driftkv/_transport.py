"""Runs the steps of calls on the caller's thread, and chores on threads of their own.

The transport for asyncio starts the same operations, and only sleeps in another way.
Not here: the connections (`_links`), and what happens at a fork or an exit (`_process`).
"""

from __future__ import annotations

import contextlib
import threading

from driftkv import _gevent
from driftkv._cluster import Cluster
from driftkv._links import Links
from driftkv._process import PROCESS
from driftkv._sessions import Batch
from driftkv._steps import Call, Effect, Invoke, Pause, Sessions, Spawn, Steps, T
from driftkv._unary import begin_call, call_directly
from driftkv._waiting import Alarm, Operation, Rest, Stop, Stopped, Wake


class Transport:
    """Threads may share it."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._links = Links()

    def run(self, steps: Steps[T], stop: Stop | None = None) -> T:
        """Returns the result of the steps, or raises `Stopped` as soon as `stop` is set."""
        PROCESS.check()
        outcome = None
        while True:
            try:
                effect = steps.send(outcome)
            except StopIteration as end:
                result: T = end.value
                return result
            outcome = self._perform(effect, stop)

    def begin(self, effect: Call | Sessions | Pause | Spawn, wake: Wake) -> Operation:
        if isinstance(effect, Call):
            return begin_call(self._links, effect, wake)
        if isinstance(effect, Sessions):
            return Batch(self._links, effect, wake)
        if isinstance(effect, Pause):
            return Rest(effect.seconds, self._links.closed, wake)
        self._links.spawn("driftkv-ring", lambda stop: self._do(effect.chore, stop))
        return Operation()

    def close(self) -> None:
        if PROCESS.is_usable():
            self._links.close()

    def _perform(self, effect: Effect, stop: Stop | None = None) -> object:
        if isinstance(effect, Invoke):
            return effect.function(effect.argument)
        if isinstance(effect, Call) and stop is None and _may_block(effect):
            return call_directly(self._links, effect)
        alarm = Alarm()
        operation = self.begin(effect, alarm.wake)
        with contextlib.closing(operation.naps(alarm.wake, stop)) as naps:
            for seconds in naps:
                alarm.sleep(seconds)
        return operation.outcome

    def _do(self, chore: Steps[None], stop: Stop) -> None:
        with contextlib.suppress(Stopped):
            self.run(chore, stop)
            self._links.keep_only(self._cluster.router.addresses())


def _may_block(call: Call) -> bool:
    """Whether the call can do without a future, which needs a thread and takes longer."""
    if _gevent.is_active():
        return False
    # After the end of the main thread, Python may refuse to start the thread for a future.
    return not call.extension or not threading.main_thread().is_alive()
