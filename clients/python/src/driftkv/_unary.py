"""Makes one attempt of a unary call, either on the caller's thread or as a future.

The first is faster. Only the second can be cancelled, be extended, or leave the thread to others.

gRPC shows nothing of a reply before its end, and a probe's answer waits behind it. So a large reply
on a slow link looks like silence, and a read that seems silent goes on beside its repetition.
"""

from __future__ import annotations

import math
import time
from typing import Any

import grpc

from driftkv._link import Link
from driftkv._links import Links
from driftkv._retry import half
from driftkv._status import POSTPONED, Failure, silence
from driftkv._steps import Call
from driftkv._waiting import Operation, Wake

# A request of this size may take long to send.
_UPLOAD_BYTES_MIN = 64 << 10
_READS = ("Get", "GetMap", "List", "Watch")


def call_directly(links: Links, call: Call) -> object:
    link = links.acquire(call.address, call.ca, False)
    if isinstance(link, Failure):
        return link
    try:
        began = time.monotonic()
        try:
            outcome = link.unary[call.method](call.request, call.timeout, call.metadata)
        except grpc.RpcError as error:
            outcome = link.failure(error)
        except ValueError:
            # gRPC says so if the channel has just been closed.
            if not link.is_closing:
                raise
            return POSTPONED
        links.report(link, began, outcome)
        return outcome
    finally:
        links.release(link)


def begin_call(links: Links, call: Call, wake: Wake) -> Operation:
    link = links.acquire(call.address, call.ca, call.method == "Watch")
    if isinstance(link, Failure):
        return Operation(link)
    try:
        began = time.monotonic()
        if call.extension and call.request.ByteSize() >= _UPLOAD_BYTES_MIN:
            # Order: a later probe would wait behind the request.
            link.probe(call.timeout)
        seconds = call.timeout + call.extension
        future = link.unary[call.method].future(call.request, seconds, call.metadata)
    except BaseException as error:
        links.release(link)
        if isinstance(error, ValueError) and link.is_closing:
            return Operation(POSTPONED)
        raise
    return _Attempt(links, link, call, began, future, wake)


class _Attempt(Operation):
    """gRPC's thread releases the link. So that happens even if the caller's loop stands still."""

    def __init__(
        self, links: Links, link: Link, call: Call, began: float, future: Any, wake: Wake
    ) -> None:
        super().__init__()
        self._links = links
        self._link = link
        self._call = call
        self._began = began
        self._own_outcome: object = None
        self._repetition: Operation | None = None
        self._check_at = self._began + call.timeout if call.extension else math.inf
        self._probe_at = self._began + call.timeout / 2 if call.extension else math.inf
        self._is_given_up = False
        self._wake = wake
        # Whoever takes the link from here releases it.
        self._held = [link]
        self._future = future
        future.add_done_callback(self._on_done)

    def _on_done(self, future: Any) -> None:
        outcome = self._link.outcome(future)
        if self._is_given_up and isinstance(outcome, Failure):
            outcome = silence(self._link.place.address)
        self._links.report(self._link, self._began, outcome)
        self._release()
        self._own_outcome = outcome
        self._wake()

    def poll(self) -> float | None:
        if self._own_outcome is not None:
            self.outcome = self._own_outcome
            return None
        if self._repetition is not None:
            seconds = self._repetition.poll()
            self.outcome = self._repetition.outcome
            return seconds
        now = time.monotonic()
        if self._probe_at <= now < self._check_at:
            self._probe_at = math.inf
            self._link.probe(self._check_at - now)
        if now < self._check_at:
            return min(self._probe_at, self._check_at) - now
        left = self._check_at + self._call.extension - now
        if self._link.answered_at > self._began or left <= 0:
            return math.inf
        if self._call.method in _READS:
            self._links.report(self._link, self._began, silence(self._call.address))
            call = self._call._replace(timeout=half(left), extension=left - half(left))
            self._repetition = begin_call(self._links, call, self._wake)
            return self.poll()
        self._is_given_up = True
        self._future.cancel()
        return math.inf

    def cancel(self) -> None:
        if self._repetition is not None:
            self._repetition.cancel()
        if self._own_outcome is None:
            self._future.cancel()
            self._release()

    def _release(self) -> None:
        try:
            link = self._held.pop()
        except IndexError:
            return
        self._links.release(link)
