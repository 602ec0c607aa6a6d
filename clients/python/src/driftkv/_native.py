"""Looks at the threads of gRPC's C core, because it has no call that says when it has shut down.

It does that in the background after its last channel is closed, and holds locks meanwhile. A child
that is forked then hangs in its first call. Only Linux shows the threads.
"""

from __future__ import annotations

import contextlib
import os
import re

_TASKS = "/proc/self/task"
_THREAD = re.compile(rb"[0-9]+ \((?:grpc_|event_engine|lifeguard).*?\) (.)")


def is_fork_support_off() -> bool:
    """Whether gRPC has been told not to carry its threads over a fork, which it does by default."""
    text = os.environ.get("GRPC_ENABLE_FORK_SUPPORT", "")
    return text.lower() in ("0", "f", "false", "n", "no")


def are_threads_visible() -> bool:
    return os.path.isdir(_TASKS)


def has_threads() -> bool:
    return bool(_states())


def is_asleep() -> bool:
    return all(state == b"S" for state in _states())


def _states() -> list[bytes]:
    states = []
    for task in os.listdir(_TASKS) if are_threads_visible() else ():
        # A thread may end at any time.
        with contextlib.suppress(OSError), open(f"{_TASKS}/{task}/stat", "rb") as file:
            if match := _THREAD.match(file.read()):
                states.append(match[1])
    return states
