"""Runs the steps of calls in the caller's task, while threads wait for the network.

It holds nothing that belongs to an event loop. So all loops share the connections, a loop may end
in any way, and the chores go on between loops.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import math

from driftkv import _transport
from driftkv._cluster import Cluster
from driftkv._process import PROCESS
from driftkv._steps import Effect, Invoke, Steps, T
from driftkv._waiting import Stop


class Transport:
    """Tasks may share it, also those of different loops."""

    def __init__(self, cluster: Cluster) -> None:
        self._threads = _transport.Transport(cluster)

    async def run(self, steps: Steps[T], stop: Stop | None = None) -> T:
        """Returns the result of the steps, or raises `Stopped` as soon as `stop` is set."""
        PROCESS.check()
        outcome = None
        while True:
            try:
                effect = steps.send(outcome)
            except StopIteration as end:
                result: T = end.value
                return result
            outcome = await self._perform(effect, stop)

    async def close(self) -> None:
        # This waits for our own threads, which end at once, and never for a node.
        self._threads.close()

    async def _perform(self, effect: Effect, stop: Stop | None) -> object:
        if isinstance(effect, Invoke):
            result = effect.function(effect.argument)
            return await result if inspect.isawaitable(result) else result
        alarm = _Alarm()
        operation = self._threads.begin(effect, alarm.wake)
        with contextlib.closing(operation.naps(alarm.wake, stop)) as naps:
            for seconds in naps:
                await alarm.sleep(seconds)
        return operation.outcome


class _Alarm:
    """Wakes one task from any thread."""

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._woken: asyncio.Future[None] | None = None

    def wake(self) -> None:
        # The loop may have been closed while the call was under way.
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._ring)

    async def sleep(self, seconds: float) -> None:
        self._woken = self._loop.create_future()
        timer = None if seconds == math.inf else self._loop.call_later(seconds, self._ring)
        try:
            await self._woken
        finally:
            if timer is not None:
                timer.cancel()

    def _ring(self) -> None:
        if self._woken is not None and not self._woken.done():
            self._woken.set_result(None)
