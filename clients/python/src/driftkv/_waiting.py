"""How a caller waits for other threads, in a way that suits threads, greenlets and tasks.

An operation is started with a function that wakes its caller. The caller polls it, and sleeps in
between. So only the sleeping differs between the flavours.
"""

from __future__ import annotations

import contextlib
import math
import threading
import time
from collections.abc import Callable, Generator
from typing import Any

Wake = Callable[[], None]


class Stopped(Exception):
    """Ends steps whose `Stop` has been set. It never reaches the application."""


class Alarm:
    """Wakes one thread or greenlet. It takes no lock for that, so a signal handler may do it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):
            self._lock.release()

    def sleep(self, seconds: float) -> None:
        self._lock.acquire(timeout=-1 if seconds == math.inf else seconds)


class Stop:
    """A flag that wakes all who wait when it is set. It survives a fork, as it has no lock."""

    def __init__(self) -> None:
        self.is_set = False
        self.wakes: set[Wake] = set()

    def set(self) -> None:
        self.is_set = True
        for wake in self.wakes.copy():
            wake()

    def wait(self, seconds: float) -> None:
        alarm = Alarm()
        self.wakes.add(alarm.wake)
        if not self.is_set:
            alarm.sleep(seconds)
        self.wakes.discard(alarm.wake)


class Operation:
    """Something that is under way. This one has ended at once."""

    def __init__(self, outcome: Any = None) -> None:
        self.outcome = outcome

    def poll(self) -> float | None:
        """How long to sleep unless woken, or `None` once `outcome` is there."""
        return None

    def cancel(self) -> None:
        """Ends what is still under way."""

    def naps(self, wake: Wake, stop: Stop | None) -> Generator[float, None, None]:
        """The times to sleep until the end. The caller must close this generator."""
        if stop is not None:
            stop.wakes.add(wake)
        try:
            while stop is None or not stop.is_set:
                if (seconds := self.poll()) is None:
                    return
                yield seconds
            raise Stopped
        finally:
            if stop is not None:
                stop.wakes.discard(wake)
            self.cancel()


class Rest(Operation):
    """A pause, which ends early when the client is closed."""

    def __init__(self, seconds: float, closed: Stop, wake: Wake) -> None:
        super().__init__()
        self._end = time.monotonic() + seconds
        self._closed = closed
        self._wake = wake
        closed.wakes.add(wake)

    def poll(self) -> float | None:
        left = self._end - time.monotonic()
        return left if left > 0 and not self._closed.is_set else None

    def cancel(self) -> None:
        self._closed.wakes.discard(self._wake)
