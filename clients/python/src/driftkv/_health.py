"""Asks whether the cluster can be used, without touching a key."""

from __future__ import annotations

import contextlib

from driftkv import _kv as kv
from driftkv._cluster import Scope
from driftkv._errors import Unsupported
from driftkv._link import HealthRequest
from driftkv._retry import send
from driftkv._steps import Steps


def ping(scope: Scope) -> Steps[None]:
    router, deadline = scope.cluster.router, scope.cluster.clock() + scope.settings.timeout
    # The service with the empty name would only say that the process is alive.
    request = HealthRequest(value="driftkv.v1.Kv")
    yield from send(scope, "Check", request, router.route(b"", None, False), deadline)
    # Anyone may ask for the health, but only a user for the ring.
    with contextlib.suppress(Unsupported):
        nodes = router.route(b"", None, False)
        yield from send(scope, "GetRing", kv.RingRequest(), nodes, deadline)
