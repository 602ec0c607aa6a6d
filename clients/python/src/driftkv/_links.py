"""The connections of one client, and its threads: how they are shared, replaced and given up.

Each place has at most one current link. Any other is retired, and closes when its last user has
left. A link is closed under its calls only for a fork or an exit, if it carries watches of a closed
client, or if it has never answered and an earlier one has. Such calls end as `INTERRUPTED`.

Invariant: nothing waits while it holds the lock, because under gevent that would stop all.
"""

from __future__ import annotations

import _thread
import contextlib
import threading
import time
from collections.abc import Callable, Container
from typing import Any

from driftkv import _gevent
from driftkv._errors import NoAnswer
from driftkv._link import CONNECT_TIMEOUT, HealthRequest, Link, Place
from driftkv._process import PROCESS
from driftkv._status import CLOSED, POSTPONED, Failure
from driftkv._waiting import Stop

# Proxies often allow no more streams on one connection.
WATCHES_MAX = 100
# A link for watches outlasts the gap between two calls of a watch, which the application causes.
IDLE_TIMEOUT = 2.0
# An address that refuses connections is dialled at most this often.
_DIAL_EVERY = 0.1
# A shorter silence says more about the caller's timeout than about the connection.
_SILENCE_MIN = 0.1
_TRIALS_MAX = 3
# Our threads end as soon as they are stopped. This bounds the wait if one does not.
_JOIN_TIMEOUT = 5.0


class Links:
    """Threads may share it, and so may the callbacks of gRPC."""

    def __init__(self) -> None:
        self._current: dict[Place, Link] = {}
        self._all: set[Link] = set()
        self._threads: list[threading.Thread] = []
        self._stop = Stop()
        self._is_reaping = False
        self.closed = Stop()
        PROCESS.add(self)

    def acquire(self, address: str, ca: bytes | None, is_watch: bool) -> Link | Failure:
        """A link to `address`, which must be released once, or the reason why there is none."""
        is_for_gevent = _gevent.prepare()
        with PROCESS.lock:
            if self.closed.is_set:
                return CLOSED
            if PROCESS.fork_count or (is_watch and PROCESS.is_exiting):
                return POSTPONED
            place = self._place_for_watch(address) if is_watch else Place(address, 0)
            link = old = self._current.get(place)
            if link is None or link.ca != ca or link.is_for_gevent != is_for_gevent:
                link = self._current[place] = Link(place, ca, is_for_gevent)
                self._all.add(link)
                PROCESS.follow_forks()
            link.user_count += 1
            link.is_spare = False
        if old is not None and old is not link:
            self._tidy()
        return link

    def _place_for_watch(self, address: str) -> Place:
        place = Place(address, 1)
        while place in self._current and self._current[place].user_count >= WATCHES_MAX:
            place = Place(address, place.lane + 1)
        return place

    def release(self, link: Link) -> None:
        with PROCESS.lock:
            link.user_count -= 1
            link.released_at = time.monotonic()
            is_kept = link.user_count or (not link.place.lane and self._is_current(link))
        if not is_kept:
            self._tidy()

    def report(self, link: Link, since: float, outcome: object) -> None:
        """Learns from an attempt that has waited since then. Its user has not yet released it."""
        now = time.monotonic()
        if not isinstance(outcome, Failure) or outcome.kind is not NoAnswer:
            link.answered_at, link.silence = now, 0.0
        elif outcome.is_unconnected and now - link.opened_at >= _DIAL_EVERY:
            # The channel would wait too long before it dials again.
            self._retire(lambda other: other is link)
        elif outcome.is_silent and link.answered_at <= since:
            link.silence += now - since
            if link.silence >= _SILENCE_MIN:
                self._replace(link)

    def _replace(self, link: Link) -> None:
        """Makes room for a new link. One that may still be connecting goes on with that."""
        with PROCESS.lock:
            if not self._is_current(link):
                return
            del self._current[link.place]
            trials = sum(other.is_on_trial for other in self._all if other.place == link.place)
            if link.answered_at or trials >= _TRIALS_MAX or PROCESS.is_exiting:
                return
            link.is_on_trial = True
            link.user_count += 1
        try:
            check = link.unary["Check"].future(HealthRequest(), CONNECT_TIMEOUT)
        except ValueError:
            # gRPC says so if the channel has just been closed.
            self.release(link)
        else:
            check.add_done_callback(lambda check: self._end_trial(link, check))

    def _end_trial(self, link: Link, check: Any) -> None:
        """A link that has connected takes its place back, unless its successor was faster."""
        self.report(link, 0.0, link.outcome(check))
        with PROCESS.lock:
            link.is_on_trial = False
            successor = self._current.get(link.place)
            is_needed = not self.closed.is_set and not (successor and successor.answered_at)
            has_won = link.answered_at and is_needed and not link.is_closing
            if has_won:
                self._current[link.place], link.is_spare = link, True
        if has_won and successor is not None:
            self._start(lambda: self._close(lambda other: other is successor))
        self.release(link)

    def keep_only(self, addresses: Container[str]) -> None:
        """Gives up the links for requests to any other address, unless they are being tried."""
        self._retire(
            lambda link: (
                not (link.place.lane or link.user_count or link.is_spare)
                and link.place.address not in addresses
            )
        )

    def spawn(self, name: str, work: Callable[[Stop], None]) -> bool:
        """Runs work in the background if that is possible now. It must end when it is stopped."""
        stop = self._stop
        if self.closed.is_set or PROCESS.fork_count or PROCESS.is_exiting:
            return False
        return self._start(lambda: work(stop), name)

    def close(self) -> None:
        """Ends all but the attempts of requests, which close their links later.

        A finalizer may call this anywhere, also under the lock or on a thread that closing waits
        for. So another thread does the work.
        """
        self.closed.set()
        if PROCESS.is_locked_here():
            # Unlike `Thread.start`, this does not wait.
            with contextlib.suppress(RuntimeError):
                _thread.start_new_thread(self.wind_down, ())
        elif not PROCESS.is_exiting and (closer := _started(self.wind_down, "driftkv-close")):
            closer.join(_JOIN_TIMEOUT)
        else:
            self.wind_down()

    def wind_down(self) -> None:
        """Retires all links, and ends the watches' calls and the work in the background."""
        with PROCESS.lock:
            self._current.clear()
            stop, self._stop = self._stop, Stop()
            threads, self._threads = self._threads, []
        stop.set()
        self._close(lambda link: bool(link.place.lane) or self._is_only_on_trial(link))
        for thread in threads:
            thread.join(_JOIN_TIMEOUT)
        self._close(self._is_unused)
        # The stopped threads may have started others, which close their links.
        for thread in self._threads:
            thread.join(_JOIN_TIMEOUT)

    def abort(self) -> None:
        """Closes all links under their calls."""
        self._close(lambda _: True)

    def is_empty(self) -> bool:
        """Whether all channels are closed, and all their calls have left gRPC."""
        return all(link.is_closed and not link.user_count for link in self._all.copy())

    def _is_current(self, link: Link) -> bool:
        return self._current.get(link.place) is link

    def _is_unused(self, link: Link) -> bool:
        return not link.user_count and not self._is_current(link)

    def _is_only_on_trial(self, link: Link) -> bool:
        return link.is_on_trial and link.user_count == 1

    def _idle(self) -> list[Link]:
        return [link for link in self._current.values() if link.place.lane and not link.user_count]

    def _retire(self, is_chosen: Callable[[Link], bool]) -> None:
        with PROCESS.lock:
            for link in list(filter(is_chosen, self._current.values())):
                del self._current[link.place]
        self._tidy()

    def _tidy(self) -> None:
        """Has threads close what nobody uses, because the caller may be a callback of gRPC."""
        with PROCESS.lock:
            self._forget_closed()
            has_unused = any(self._is_unused(link) and not link.is_closing for link in self._all)
            must_reap = not self._is_reaping and bool(self._idle())
            self._is_reaping |= must_reap
        if has_unused:
            self._start(lambda: self._close(self._is_unused))
        if must_reap and not self.spawn("driftkv-idle", self._reap):
            self._is_reaping = False

    def _reap(self, stop: Stop) -> None:
        stop.wait(IDLE_TIMEOUT)
        before = time.monotonic() - IDLE_TIMEOUT
        self._is_reaping = False
        self._retire(lambda link: link in self._idle() and link.released_at <= before)

    def _close(self, is_chosen: Callable[[Link], bool]) -> None:
        with PROCESS.lock:
            links = [link for link in self._all if not link.is_closing and is_chosen(link)]
            for link in links:
                link.is_closing = True
                if self._is_current(link):
                    del self._current[link.place]
        for link in links:
            link.close()
            link.is_closed = True
        with PROCESS.lock:
            self._forget_closed()

    def _forget_closed(self) -> None:
        self._all = {link for link in self._all if link.user_count or not link.is_closed}

    def _start(self, work: Callable[[], None], name: str = "driftkv-close") -> bool:
        thread = _started(work, name)
        if thread is None:
            return False
        ended = {other for other in self._threads if not other.is_alive()}
        with PROCESS.lock:
            self._threads = [thread, *(other for other in self._threads if other not in ended)]
        return True


def _started(work: Callable[[], None], name: str) -> threading.Thread | None:
    # If no thread can be started, requests still work.
    with contextlib.suppress(RuntimeError):
        thread = threading.Thread(target=work, name=name, daemon=True)
        thread.start()
        return thread
    return None
