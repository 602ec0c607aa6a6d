"""What the rules ask of a transport.

Each call is a generator that yields these effects, is sent their outcomes, and returns its result.
So the rules are written once, and the blocking and the asyncio transport only do the waiting.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Any, NamedTuple, TypeVar, Union

from driftkv import _kv as kv
from driftkv._status import Failure

T = TypeVar("T")
Metadata = tuple[tuple[str, str], ...]


class Call(NamedTuple):
    """One unary call. Its outcome is the reply or a `Failure`."""

    address: str
    ca: bytes | None
    method: str
    request: Any
    timeout: float
    metadata: Metadata
    extension: float = 0.0
    """It gets this much more time if its connection has answered a probe or another call."""


class Sessions(NamedTuple):
    """Sends each address its requests, all at once. The outcome has `Answers` for each of them."""

    requests: dict[str, list[kv.SessionRequest]]
    ca: bytes | None
    timeout: float
    """How long a Session may go without a reply."""
    metadata: Metadata
    extension: float = 0.0
    """It gets this much more time for each reply once its connection has answered."""


class Answers(NamedTuple):
    """The replies of one Session, and the failure that ended it, if any."""

    replies: list[kv.SessionReply]
    failure: Failure | None
    age: float = 0.0
    """How many seconds ago the last reply came."""


class Pause(NamedTuple):
    seconds: float


class Invoke(NamedTuple):
    """Calls a function of the application. With asyncio, its result is awaited if it can be."""

    function: Callable[[Any], object]
    argument: object


class Spawn(NamedTuple):
    """Runs a chore in the background. It may never run, or be stopped at any step."""

    chore: Steps[None]


Effect = Union[Call, Sessions, Pause, Invoke, Spawn]
Steps = Generator[Effect, Any, T]
