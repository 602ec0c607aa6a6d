"""Sends a part of a batch over one Session for each node, and collects the replies.

A Session has no deadline. It is given up when its replies stop, however long it has run.
The bytes in flight are limited, because the keepalive and all other calls wait behind them. That
limit is for all nodes together, because they may share a slow link.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Iterator
from typing import Any

import grpc

from driftkv import _kv as kv
from driftkv._link import Link
from driftkv._links import Links
from driftkv._status import POSTPONED, Failure, silence
from driftkv._steps import Answers, Sessions
from driftkv._waiting import Operation, Wake

WINDOW_BYTES_MIN = 256 << 10
_WINDOW_BYTES_MAX = 8 << 20
# The window grows while requests are answered within this time, and shrinks otherwise.
_DELAY_AIM = 0.5
# The size of a value that is read is not known before the first reply.
_REPLY_BYTES_GUESS = 4 << 10


class Window:
    """Says whether another request may be sent. The first one always may."""

    def __init__(self, reply_bytes: float, size: int = WINDOW_BYTES_MIN) -> None:
        self.room = threading.Condition()
        """Guards the window, and wakes those who wait for room."""
        self._size = size
        self._reply_bytes = reply_bytes
        self._request_bytes = 0
        self._in_flight: dict[int, tuple[int, float]] = {}

    def has_room(self, size: int) -> bool:
        expected = self._request_bytes + size + self._reply_bytes * (len(self._in_flight) + 1)
        return not self._in_flight or expected <= self._size

    def on_request(self, number: int, size: int, now: float) -> None:
        self._in_flight[number] = size, now
        self._request_bytes += size

    def on_reply(self, number: int, size: int, now: float) -> None:
        request_size, sent_at = self._in_flight.pop(number, (0, now))
        self._request_bytes -= request_size
        self._reply_bytes = max(size, (7 * self._reply_bytes + size) / 8)
        step = request_size + size if now - sent_at < _DELAY_AIM else -request_size - size
        self._size = min(max(self._size + step, WINDOW_BYTES_MIN), _WINDOW_BYTES_MAX)

    def on_loss(self, number: int) -> None:
        """Frees the room of a request whose Session has ended, if it has any."""
        self._request_bytes -= self._in_flight.pop(number, (0, 0.0))[0]


class Batch(Operation):
    """All Sessions of one effect. They run side by side, and share one window."""

    def __init__(self, links: Links, effect: Sessions, wake: Wake) -> None:
        super().__init__()
        is_read = next(iter(effect.requests.values()))[0].HasField("get")
        # Replies may be large, so one read goes ahead and shows their size.
        window = Window(_REPLY_BYTES_GUESS, 0) if is_read else Window(0)
        self._timeout = effect.timeout
        self._sessions = [_Session(links, effect, one, window, wake) for one in effect.requests]
        try:
            for session in self._sessions:
                session.begin()
        except BaseException:
            self.cancel()
            raise

    def poll(self) -> float | None:
        now = time.monotonic()
        # If all nodes go silent, their Sessions must not wait in vain one after another.
        limit = max(session.replied_at for session in self._sessions) + 2 * self._timeout
        naps = [session.poll(now, limit) for session in self._sessions if not session.has_ended]
        if naps:
            return min(naps)
        self.outcome = [
            Answers(session.replies, session.failure, now - session.replied_at)
            for session in self._sessions
        ]
        return None

    def cancel(self) -> None:
        for session in self._sessions:
            session.cancel()


class _Session:
    """One stream. A thread of gRPC sends its requests, and one of ours reads its replies."""

    def __init__(
        self, links: Links, effect: Sessions, address: str, window: Window, wake: Wake
    ) -> None:
        self._links = links
        self._effect = effect
        self._address = address
        self._wake = wake
        self._link: Link | None = None
        self._call: Any = None
        self._window = window
        self._sent_count = 0
        self._has_headers = False
        self._is_sending = True
        self._is_given_up = False
        self.replies: list[kv.SessionReply] = []
        self._began = self.replied_at = time.monotonic()
        self._waits_since: float | None = None
        """Since when a reply is due. None is due while other Sessions fill the window."""
        self.failure: Failure | None = None
        self.has_ended = False

    def begin(self) -> None:
        link = self._links.acquire(self._address, self._effect.ca, False)
        if isinstance(link, Failure):
            self.failure, self.has_ended = link, True
            return
        self._link = link
        try:
            self._call = link.session(self._requests(), None, self._effect.metadata)
        except BaseException as error:
            self._links.release(link)
            # gRPC says so if the channel has just been closed.
            if not (isinstance(error, ValueError) and link.is_closing):
                raise
            self.failure, self.has_ended = POSTPONED, True
            return
        try:
            threading.Thread(
                target=self._read, args=(link,), name="driftkv-session", daemon=True
            ).start()
        except RuntimeError:
            self._links.release(link)
            raise

    def poll(self, now: float, limit: float) -> float:
        """Gives up if the time without a reply is over. The reader then wakes the caller."""
        effect, since = self._effect, self._waits_since
        if self._has_headers or (self._link and self._link.answered_at > self._began):
            end = min((since or now) + effect.timeout + effect.extension, limit)
        else:
            end = self._began + effect.timeout
        if now < end:
            return end - now
        self._is_given_up = True
        self.cancel()
        return math.inf

    def cancel(self) -> None:
        if self._call is not None and not self.has_ended:
            self._call.cancel()

    def _requests(self) -> Iterator[kv.SessionRequest]:
        for request in self._effect.requests[self._address]:
            size = request.ByteSize()
            with self._window.room:
                while self._is_sending and not self._window.has_room(size):
                    self._window.room.wait()
                if not self._is_sending:
                    return
                now = time.monotonic()
                self._window.on_request(request.id, size, now)
                self._sent_count += 1
                self._waits_since = self._waits_since or now
            yield request

    def _read(self, link: Link) -> None:
        requests = self._effect.requests[self._address]
        try:
            # A node sends these at once, so they tell a slow transfer from a silent connection.
            self._call.initial_metadata()
            self._has_headers = True
            for reply in self._call:
                self.replies.append(reply)
                self._links.report(link, self.replied_at, reply)
                with self._window.room:
                    self.replied_at = time.monotonic()
                    is_idle = len(self.replies) == self._sent_count < len(requests)
                    self._waits_since = None if is_idle else self.replied_at
                    self._window.on_reply(reply.id, reply.ByteSize(), self.replied_at)
                    self._window.room.notify_all()
        except grpc.RpcError as error:
            self.failure = silence(self._address) if self._is_given_up else link.failure(error)
            self._links.report(link, self.replied_at, self.failure)
        finally:
            with self._window.room:
                self._is_sending = False
                for request in requests:
                    self._window.on_loss(request.id)
                self._window.room.notify_all()
            self._links.release(link)
            self.has_ended = True
            self._wake()
