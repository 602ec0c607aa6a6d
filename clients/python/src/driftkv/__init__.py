"""The client of driftkv. `driftkv.aio` has the same calls for asyncio.

    carts = driftkv.connect("localhost:7400").bucket("carts")
    carts.map("ada").add("apples", 2)

The rules are generators without I/O (`_steps`). `_blocking` and `aio` only run them.
"""

from driftkv import aio
from driftkv._arguments import FOREVER, Forever, Options, ReadMode
from driftkv._blocking.api import Bucket, Client, Counter, Map, Set, connect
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
from driftkv._maps import MapContent
from driftkv._values import Versions

__version__ = "0.4.0"

__all__ = [
    "FOREVER",
    "AlreadyExists",
    "BadContext",
    "Bucket",
    "Client",
    "Closed",
    "Conflict",
    "Counter",
    "DeadlineExceeded",
    "DiskFull",
    "Error",
    "Forever",
    "Incomplete",
    "InvalidArgument",
    "Map",
    "MapContent",
    "NoAnswer",
    "NotReady",
    "NotResponsible",
    "Options",
    "Overloaded",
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
    "aio",
    "connect",
]
