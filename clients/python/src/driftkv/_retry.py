"""Where to try a request again, how long to wait before, and when to give up.

The first retry goes to the same node, because a retried write is cheapest at its first
coordinator. A node that is silent or does not serve is left at once.

Invariants: no attempt begins after the deadline. A write keeps its request id, and says `is_retry`
once an outcome is unknown. The `maybe_applied` of an error speaks for all attempts.
"""

from __future__ import annotations

import random
from typing import Any, Union

from driftkv import _errors as errors
from driftkv import _kv as kv
from driftkv._cluster import LOG, Cluster, Scope
from driftkv._link import HealthRequest
from driftkv._status import Failure
from driftkv._steps import Call, Metadata, Pause, Steps

_PAUSE_FIRST = 0.01
_PAUSE_MAX = 0.5
# No attempt is made shorter than this to leave time for another.
_ATTEMPT_MIN = 0.25
# No further attempt begins with less time than this.
ATTEMPT_LEAST = 0.005
_NOT_SERVING = (errors.NotReady, errors.ShuttingDown, errors.DeadlineExceeded)
_UNWELL = (*_NOT_SERVING, errors.NoAnswer, errors.NotResponsible, errors.QuorumNotReached)
_OUT_OF_TIME = (errors.DeadlineExceeded, errors.QuorumNotReached)
# Half of the time left is always a little less than half of the timeout.
_FAIR_SHARE = 0.95
_WRITES = (kv.PutRequest, kv.DeleteRequest, kv.UpdateRequest)
_KEYED = (kv.GetRequest, *_WRITES)
_SERVING = 1
# This one leaves the application's sequence of random numbers alone, and differs after a fork.
_RANDOM = random.SystemRandom()

Keyed = Union[kv.GetRequest, kv.PutRequest, kv.DeleteRequest, kv.UpdateRequest]
Request = Union[Keyed, kv.ListRequest, kv.RingRequest, HealthRequest]


def pause(failures: int) -> float:
    """Between half and all of a time that doubles, so that clients do not return together."""
    longest = min(_PAUSE_FIRST * (1 << min(max(failures - 1, 0), 16)), _PAUSE_MAX)
    return _RANDOM.uniform(longest / 2, longest)


def half(left: float) -> float:
    """The time for one attempt, which leaves some for another node or another connection."""
    return min(max(left / 2, _ATTEMPT_MIN), left)


def node_timeout_ms(wait: float) -> int:
    """A little less than we wait, so that the node's account of what was missing is in time."""
    return max(int((wait - min(wait / 10, 0.05)) * 1000), 1)


def blame(cluster: Cluster, address: str, failure: Failure, wait: float) -> None:
    """Makes all calls avoid a node that is unwell. One caller's haste does not show that."""
    LOG.debug("an attempt at %s has failed: %s", address, failure.message)
    is_late = failure.is_silent or failure.kind in _OUT_OF_TIME
    is_excused = failure.is_interrupted or (is_late and wait < cluster.fair_time * _FAIR_SHARE)
    if failure.kind in _UNWELL and not is_excused:
        cluster.router.on_failure(address, cluster.clock())


def clearer(earlier: Failure | None, later: Failure) -> Failure:
    """What a node has said tells more than a later silence."""
    if earlier is None or later.kind is not errors.NoAnswer:
        return later
    return later if earlier.kind is errors.NoAnswer and not later.is_interrupted else earlier


def _waits_for_regions(request: Request) -> bool:
    return isinstance(request, _WRITES) and bool(request.wait_for)


class Attempts:
    """The failures of one request so far."""

    def __init__(self, cluster: Cluster, request: Request, route: tuple[str, ...]) -> None:
        self._cluster = cluster
        self._request = request
        self._route = route
        self._was_discovering = False
        if len(route) == 1:
            self._add_new_nodes()
        self._index = 0
        self._moves = 0
        self._maybe_applied = False
        self._clearest: Failure | None = None
        self.count = 0

    @property
    def address(self) -> str:
        """The node to ask now."""
        return self._route[self._index]

    def times(self, left: float) -> tuple[float, float]:
        """The timeout of the next attempt, and its extension if there is no other node to try."""
        has_others = len(self._route) > 1 or self._was_discovering
        wait = half(left)
        return wait, 0.0 if has_others else left - wait

    def after(self, failure: Failure, wait: float, metadata: Metadata) -> bool:
        """Notes a failed attempt, prepares the next, and says whether that may help."""
        cluster, kind = self._cluster, failure.kind
        # A node that has waited in vain for another region may be perfectly well.
        if not (kind is errors.DeadlineExceeded and _waits_for_regions(self._request)):
            blame(cluster, self.address, failure, wait)
        if failure.maybe_applied and isinstance(self._request, _WRITES):
            self._maybe_applied = self._request.is_retry = True
        self._clearest = clearer(self._clearest, failure)
        if failure.is_interrupted:
            return True
        self.count += 1
        self._add_new_nodes()
        if self.count > 1 or failure.is_silent or failure.is_unconnected or kind in _NOT_SERVING:
            self._index = (self._index + 1) % len(self._route)
            self._moves += 1
        if kind is errors.Unauthenticated:
            return cluster.has_new_token(metadata)
        if kind is errors.Unsupported:
            return self._moves < len(self._route)
        return failure.is_passing

    def _add_new_nodes(self) -> None:
        """The first requests of a client begin before it knows the ring."""
        router = self._cluster.router
        # Order: a node that is found between these lines must not be missed by both.
        self._was_discovering = router.is_discovering
        self._route = tuple(dict.fromkeys([*self._route, *router.route(b"", None, False)]))

    def error(self) -> errors.Error:
        unsent = Failure(errors.NoAnswer, "the time was over before the request left")
        return (self._clearest or unsent).error(self._maybe_applied)


def send(
    scope: Scope,
    method: str,
    request: Request,
    route: tuple[str, ...],
    deadline: float | None = None,
) -> Steps[Any]:
    """Returns the reply to one request, after as many attempts as help and fit."""
    cluster, router = scope.cluster, scope.cluster.router
    now, traceparent = cluster.clock(), scope.settings.trace()
    if deadline is None:
        deadline = now + scope.settings.timeout
    if now >= deadline and isinstance(request, _WRITES):
        raise errors.NoAnswer("the time was over before the write was sent, so nothing was written")
    attempts = Attempts(cluster, request, route)
    while now < deadline:
        if now >= router.due_at:
            yield from cluster.start_chores()
        wait, extension = attempts.times(deadline - now)
        if isinstance(request, _KEYED):
            request.options.timeout_ms = node_timeout_ms(wait + extension)
        ca, metadata = cluster.access(now)
        if traceparent:
            metadata += (("traceparent", traceparent),)
        outcome = yield Call(attempts.address, ca, method, request, wait, metadata, extension)
        if method == "Check" and not isinstance(outcome, Failure) and outcome.value != _SERVING:
            outcome = Failure(errors.NotReady, f"{attempts.address} does not serve")
        if not isinstance(outcome, Failure):
            if isinstance(request, _KEYED) and outcome.layout_version > router.version_heard:
                router.on_version(outcome.layout_version)
            return outcome
        if not attempts.after(outcome, wait, metadata):
            break
        seconds = pause(attempts.count)
        if cluster.clock() + seconds + ATTEMPT_LEAST >= deadline:
            break
        yield Pause(seconds)
        now = cluster.clock()
    raise attempts.error()
