"""Repeats `Kv.Watch` with the last bookmark, at any node.

The first state must come within the timeout. After it, whatever a get would retry is retried for
ever, and so is an unknown call, which Envoy answers while it has no route. Tokens and releases
change one node at a time, so such refusals must last to end a watch.

Invariant: the bookmark advances only together with a state that is returned. So steps that are
interrupted lose no change.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from dataclasses import replace
from typing import Generic

from driftkv import _errors as errors
from driftkv import _kv as kv
from driftkv import _maps, _values
from driftkv._cluster import Scope
from driftkv._retry import ATTEMPT_LEAST, blame, clearer, half, pause
from driftkv._status import Failure
from driftkv._steps import Call, Pause, Steps, T

WAIT = 30.0
# A call that breaks after this time may have been cut by a proxy, just for being long.
_CUT_AFTER = 2.0
# The timers of gRPC and of the node may end a call this much before its timeout.
_TIMER_SLACK = 0.1
_REFUSALS = (errors.Unauthenticated, errors.Unsupported)
_UPGRADE = "watching needs an upgrade of the nodes to 0.4.0"


def of_value(scope: Scope, key: bytes) -> Watching[_values.Versions]:
    return Watching(scope, key, False, lambda reply: _values.versions(reply.get))


def of_map(scope: Scope, key: bytes, view: Callable[[_maps.MapContent], T]) -> Watching[T]:
    return Watching(scope, key, True, lambda reply: view(_maps.content_of(reply.map)))


class Watching(Generic[T]):
    """How far one watch has come."""

    def __init__(
        self, scope: Scope, key: bytes, is_map: bool, state: Callable[[kv.WatchReply], T]
    ) -> None:
        self._scope = scope
        self._state = state
        self._has_begun = False
        get = _values.get_request(scope, key)
        # A node shares the reads of equal requests, so this is not cut down to the time left.
        get.options.timeout_ms = max(round(scope.settings.timeout * 1000), 1)
        self._request = kv.WatchRequest(get=get, is_map=is_map)

    def next_state(self) -> Steps[T]:
        while True:
            reply = yield from self._ask()
            is_new = reply.is_changed or not self._request.since
            self._request.since, self._has_begun = reply.bookmark, True
            if is_new:
                return self._state(reply)

    def _ask(self) -> Steps[kv.WatchReply]:
        cluster, timeout = self._scope.cluster, self._scope.settings.timeout
        deadline = math.inf if self._has_begun else cluster.clock() + timeout
        tried: set[str] = set()
        clearest: Failure | None = None
        failures, refused_for, wait = 0, 0.0, WAIT
        while True:
            yield from cluster.start_chores()
            call, began = self._call(tried, deadline, wait), cluster.clock()
            outcome = yield call
            if not isinstance(outcome, Failure):
                read = outcome.map if self._request.is_map else outcome.get
                if read.layout_version > cluster.router.version_heard:
                    cluster.router.on_version(read.layout_version)
                reply: kv.WatchReply = outcome
                return reply
            if outcome.kind is errors.BadContext and self._request.since:
                self._request.since, refused_for = b"", 0.0
                continue
            failure = _explained(outcome, call.address)
            clearest = clearer(clearest, failure)
            lasted = cluster.clock() - began
            if is_cut := _is_cut(failure, call, lasted):
                # Only the end of a wait reports a delete that was reaped, so one must fit.
                wait = min(lasted / 2, WAIT)
            else:
                blame(cluster, call.address, failure, call.timeout)
            if not failure.is_interrupted:
                tried.add(call.address)
                failures += 1
            if failure.kind is errors.Unauthenticated:
                cluster.has_new_token(call.metadata)
            is_refusal, seconds = failure.kind in _REFUSALS, pause(failures)
            if self._has_begun and failure.kind is errors.Unsupported:
                yield Pause(seconds)
                continue
            is_final = refused_for >= timeout if is_refusal else not failure.is_passing
            if is_final or cluster.clock() + seconds + ATTEMPT_LEAST >= deadline:
                raise clearest.error(False)
            if is_refusal:
                # Only the pauses count, because a call in between may have waited for a long time.
                refused_for += seconds
            elif is_cut or failure.kind is not errors.NoAnswer:
                refused_for = 0.0
            yield Pause(seconds)

    def _route(self) -> tuple[str, ...]:
        scope, get = self._scope, self._request.get
        hashed = _maps.hashed(scope) if self._request.is_map else scope.hashed
        return scope.cluster.router.route(hashed, get.key, get.mode == kv.READ_MODE_EVENTUAL)

    def _call(self, tried: set[str], deadline: float, wait: float) -> Call:
        """A call to the best node that has not failed in this round. The ring may have changed."""
        cluster, settings = self._scope.cluster, self._scope.settings
        # Order: a node that is found between these two must not be missed by both.
        is_discovering, route = cluster.router.is_discovering, self._route()
        if tried.issuperset(route):
            tried.clear()
        address = next(address for address in route if address not in tried)
        now, extension = cluster.clock(), 0.0
        if not self._has_begun:
            seconds = half(deadline - now)
            if len(route) == 1 and not is_discovering:
                extension = deadline - now - seconds
        else:
            seconds = settings.timeout + (wait if self._request.since else 0.0)
        self._request.wait_ms = round(wait * 1000)
        ca, metadata = cluster.access(now)
        if traceparent := settings.trace():
            metadata += (("traceparent", traceparent),)
        return Call(address, ca, "Watch", self._request, seconds, metadata, extension)


def _is_cut(failure: Failure, call: Call, lasted: float) -> bool:
    """Whether a call that was under way for long has been ended by neither its node nor us."""
    if failure.kind is not errors.NoAnswer or failure.is_interrupted or failure.is_unconnected:
        return False
    return _CUT_AFTER < lasted < call.timeout + call.extension - _TIMER_SLACK


def _explained(failure: Failure, address: str) -> Failure:
    if failure.kind is not errors.Unsupported:
        return failure
    return replace(failure, message=f"{address} does not know this call; {_UPGRADE}")
