"""Makes gRPC cooperate with gevent, once that has replaced the threads by greenlets.

gRPC then waits for events in a pool of real threads. A plain call would occupy one of them, and
killing its greenlet would free memory that this thread still uses. So under gevent all calls are
futures, which share one thread for each channel.
"""

from __future__ import annotations

import importlib
import os
import sys
from typing import Any

# A thread is started only when a channel needs it.
_THREADS_MAX = 10_000
# The pool of gRPC, by the id of the process that has made it.
_POOLS: dict[int, Any] = {}


def is_active() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def prepare() -> bool:
    """Says whether gevent is active. gRPC is then ready for it."""
    if not is_active():
        return False
    if os.getpid() not in _POOLS:
        init_gevent = importlib.import_module("grpc.experimental.gevent").init_gevent
        hub = importlib.import_module("gevent").get_hub()
        pool = importlib.import_module("gevent.threadpool").ThreadPool(_THREADS_MAX)
        # gRPC keeps the pool that the hub has now. The usual one has ten threads, and once the
        # channels had taken them, no call would end and no name would be resolved.
        usual, hub.threadpool = hub.threadpool, pool
        try:
            init_gevent()
        finally:
            hub.threadpool = usual
        _POOLS[os.getpid()] = pool
    return True


def is_idle() -> bool:
    """Whether the threads have left gRPC. The last one holds a mutex, which a child would need."""
    return len(_POOLS.get(os.getpid(), ())) == 0
