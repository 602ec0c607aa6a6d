"""The client of driftkv. `driftkv.aio` has the same calls for asyncio.

    carts = driftkv.connect("localhost:7400").bucket("carts")
    carts.map("ada").add("apples", 2)

The rules are generators without I/O (`_steps`). `_blocking` and `aio` only run them.

pytest imports this package for its plugin in every run. So gRPC is imported only when a name needs
it, and pytest is told not to warn if the package was imported before (PYTEST_DONT_REWRITE).
"""

from importlib import import_module
from typing import TYPE_CHECKING

from driftkv._errors import (
    AlreadyExists,
    BadContext,
    Closed,
    Conflict,
    DeadlineExceeded,
    DiskFull,
    Error,
    Incomplete,
    InvalidArgument,
    NoAnswer,
    NotReady,
    NotResponsible,
    Overloaded,
    PermissionDenied,
    QuorumNotReached,
    ReplyTooLarge,
    RequestIdReused,
    ShuttingDown,
    Siblings,
    TooLarge,
    TooManySiblings,
    TooOld,
    Unauthenticated,
    Unavailable,
    Unsupported,
)

if TYPE_CHECKING:
    from driftkv import aio
    from driftkv._arguments import FOREVER, Forever, Options, ReadMode
    from driftkv._blocking.api import Bucket, Client, connect
    from driftkv._blocking.views import Counter, Map, Set
    from driftkv._blocking.watch import Watch
    from driftkv._maps import Count, MapContent
    from driftkv._ranges import MapEntry, Page
    from driftkv._values import Versions
else:
    _NAMES = {
        "_arguments": ("FOREVER", "Forever", "Options", "ReadMode"),
        "_blocking.api": ("Bucket", "Client", "connect"),
        "_blocking.views": ("Counter", "Map", "Set"),
        "_blocking.watch": ("Watch",),
        "_maps": ("Count", "MapContent"),
        "_ranges": ("MapEntry", "Page"),
        "_values": ("Versions",),
    }

    def __getattr__(name: str) -> object:
        if name == "aio":
            return import_module("driftkv.aio")
        for module, names in _NAMES.items():
            if name in names:
                globals()[name] = getattr(import_module(f"driftkv.{module}"), name)
                return globals()[name]
        raise AttributeError(f"module 'driftkv' has no attribute {name!r}")

    def __dir__() -> list[str]:
        return sorted({*globals(), *__all__})


__version__ = "0.5.0"

__all__ = [
    "FOREVER",
    "AlreadyExists",
    "BadContext",
    "Bucket",
    "Client",
    "Closed",
    "Conflict",
    "Count",
    "Counter",
    "DeadlineExceeded",
    "DiskFull",
    "Error",
    "Forever",
    "Incomplete",
    "InvalidArgument",
    "Map",
    "MapContent",
    "MapEntry",
    "NoAnswer",
    "NotReady",
    "NotResponsible",
    "Options",
    "Overloaded",
    "Page",
    "PermissionDenied",
    "QuorumNotReached",
    "ReadMode",
    "ReplyTooLarge",
    "RequestIdReused",
    "Set",
    "ShuttingDown",
    "Siblings",
    "TooLarge",
    "TooManySiblings",
    "TooOld",
    "Unauthenticated",
    "Unavailable",
    "Unsupported",
    "Versions",
    "Watch",
    "aio",
    "connect",
]
