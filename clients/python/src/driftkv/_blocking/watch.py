"""The iterator over the states of a key. `aio/_watch.py` has the same.

Not here: any rule (`driftkv/_watch.py`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Generic

from driftkv._errors import Error
from driftkv._steps import T
from driftkv._transport import Transport
from driftkv._waiting import Stop, Stopped
from driftkv._watch import Watching

if TYPE_CHECKING:
    from typing_extensions import Self


class Watch(Generic[T]):
    """The states of one key: the present one, and then each new one. Some may be skipped.

    The first state must come within the timeout. After it, the watch outlasts any outage, and only
    an error that no retry can mend ends it. It has a call under way only while you wait for it.
    If that wait is interrupted, the next one goes on from the last state.
    """

    def __init__(self, transport: Transport, watching: Watching[T]) -> None:
        self._transport = transport
        self._watching = watching
        self._stop = Stop()

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        if self._stop.is_set:
            raise StopIteration
        try:
            return self._transport.run(self._watching.next_state(), self._stop)
        except Stopped:
            raise StopIteration from None
        except Error:
            self._stop.set()
            raise

    def close(self) -> None:
        """Ends the iteration at once, also while another thread or task waits for a state."""
        self._stop.set()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
