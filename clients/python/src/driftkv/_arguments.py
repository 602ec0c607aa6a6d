"""What callers may pass, and how it is checked and spelled on the wire.

A wrong type is a `TypeError`, and a wrong value is `InvalidArgument`. Both come before any I/O.
"""

from __future__ import annotations

import enum
import math
import re
import sys
from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Final, Literal, TypedDict, TypeVar, Union

from driftkv import _kv as kv
from driftkv._errors import InvalidArgument, TooLarge

TIMEOUT_DEFAULT = 5.0
_TIMEOUT_MAX = 30 * 86_400
_TTL_MS_MAX = 36_500 * 86_400_000
_REQUEST_BYTES_MAX = 64 << 20
_TRACEPARENT = re.compile(r"[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-[!-~]*)?")
_REGION = re.compile(r"[!-~]+")
_MODES = {
    "eventual": kv.READ_MODE_EVENTUAL,
    "monotonic": kv.READ_MODE_MONOTONIC,
    "linearizable": kv.READ_MODE_LINEARIZABLE,
}


class Forever(enum.Enum):
    """The type of `FOREVER`."""

    FOREVER = "forever"

    def __repr__(self) -> str:
        return "driftkv.FOREVER"


FOREVER: Final = Forever.FOREVER
"""The time to live of what never expires, whatever the default of the bucket is."""

Data = Union[str, bytes]
Duration = Union[timedelta, float]
Ttl = Union[timedelta, float, Forever, None]
ReadMode = Literal["eventual", "monotonic", "linearizable"]
Key = TypeVar("Key", bound=Data)


class Options(TypedDict, total=False):
    """The keywords that every call and every handle takes. `None` changes nothing."""

    r: int | None
    """How many replicas a read waits for. The default is that of the bucket or the cluster."""
    w: int | None
    """How many replicas a write waits for. The default is that of the bucket or the cluster."""
    wait_for: str | Iterable[str] | None
    """The other region, or regions, that must have a write before it returns. `()` means none."""
    read_mode: ReadMode | None
    """How new the answer to a read must be. The default is "eventual"."""
    timeout: Duration | None
    """How long a call may take with all its retries. A number means seconds."""
    traceparent: str | None
    """The W3C trace context. The default is OpenTelemetry's current span."""


@dataclass(frozen=True)
class Settings:
    """`Options` that have been checked."""

    r: int = 0
    w: int = 0
    wait_for: tuple[str, ...] = ()
    mode: kv.ReadMode.ValueType = kv.READ_MODE_EVENTUAL
    timeout: float = TIMEOUT_DEFAULT
    traceparent: str = ""

    def updated(self, options: Options) -> Settings:
        """These settings, except where `options` has others."""
        for name in options:
            if name not in Options.__annotations__:
                known = ", ".join(Options.__annotations__)
                raise TypeError(f"unexpected keyword argument {name!r}; the options are {known}")
        r, w, mode = options.get("r"), options.get("w"), options.get("read_mode")
        timeout, traceparent = options.get("timeout"), options.get("traceparent")
        wait_for = options.get("wait_for")
        if mode is not None and mode not in _MODES:
            raise InvalidArgument(f"read_mode is {mode!r}; it must be one of {', '.join(_MODES)}")
        if traceparent and not _TRACEPARENT.fullmatch(traceparent):
            raise InvalidArgument(f"{traceparent!r} is not a W3C traceparent")
        return replace(
            self,
            r=self.r if r is None else integer("r", r, 1, 2**32 - 1),
            w=self.w if w is None else integer("w", w, 1, 2**32 - 1),
            wait_for=self.wait_for if wait_for is None else _regions(wait_for),
            mode=self.mode if mode is None else _MODES[mode],
            timeout=self.timeout if timeout is None else _timeout(timeout),
            traceparent=traceparent or self.traceparent,
        )

    def trace(self) -> str:
        """The traceparent of a call that begins now, or the empty string."""
        # A program that has a span has imported this, so the others do not pay for the import.
        module = sys.modules.get("opentelemetry.trace")
        if self.traceparent or not hasattr(module, "get_current_span"):
            return self.traceparent
        span = sys.modules["opentelemetry.trace"].get_current_span().get_span_context()
        if not span.is_valid:
            return ""
        return f"00-{span.trace_id:032x}-{span.span_id:016x}-{span.trace_flags:02x}"


def encode(what: str, data: object) -> bytes:
    """Text as UTF-8, and bytes as they are. This undoes `decode`."""
    if isinstance(data, str):
        try:
            data = data.encode("utf-8", "surrogateescape")
        except UnicodeEncodeError as error:
            raise InvalidArgument(f"{what} is not valid text: {error}") from None
    elif isinstance(data, (bytearray, memoryview)):
        data = bytes(data)
    elif not isinstance(data, bytes):
        raise TypeError(f"{what} must be str or bytes, not {type(data).__name__}")
    if len(data) > _REQUEST_BYTES_MAX:
        raise TooLarge(f"{what} has {len(data)} bytes, which is more than any cluster takes")
    return data


def decode(data: bytes) -> str:
    """A key or a name as text. Bytes that are not UTF-8 become surrogates, as in file names."""
    return data.decode("utf-8", "surrogateescape")


def refuse_single(what: str, collection: object) -> None:
    """Keeps one string from being taken for a collection of its characters."""
    if isinstance(collection, (str, bytes)):
        raise TypeError(f"{what} must be a collection, not a single {type(collection).__name__}")


def integer(what: str, number: object, least: int, most: int) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise TypeError(f"{what} must be an int, not {type(number).__name__}")
    if not least <= number <= most:
        raise InvalidArgument(f"{what} is {number}; it must be from {least} to {most}")
    return number


def ttl_ms(ttl: Ttl) -> int | None:
    """A time to live on the wire. It is rounded up, because 0 means for ever there."""
    if ttl is None:
        return None
    if ttl is FOREVER:
        return 0
    seconds = _seconds("ttl", ttl)
    if not 0 < seconds * 1000 <= _TTL_MS_MAX:
        raise InvalidArgument(
            f"ttl is {seconds:g} s; it must be above zero and at most 100 years, or driftkv.FOREVER"
        )
    return max(1, math.ceil(round(seconds * 1000, 3)))


def _regions(given: str | Iterable[object]) -> tuple[str, ...]:
    """Only the nodes know which regions exist, so this refuses just what cannot be a name."""
    is_several = isinstance(given, Iterable) and not isinstance(given, (str, bytes))
    names = []
    for name in given if is_several else [given]:
        if not isinstance(name, str):
            raise TypeError(f"a region in wait_for must be a str, not {type(name).__name__}")
        if not _REGION.fullmatch(name):
            raise InvalidArgument(f"wait_for has {name!r}, which is not the name of a region")
        names.append(name)
    return tuple(names)


def _timeout(timeout: Duration) -> float:
    seconds = _seconds("timeout", timeout)
    if not seconds > 0:
        raise InvalidArgument(f"timeout is {seconds:g} s; it must be above zero")
    return min(seconds, _TIMEOUT_MAX)


def _seconds(what: str, duration: object) -> float:
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if isinstance(duration, bool) or not isinstance(duration, (int, float)):
        raise TypeError(f"{what} must be a timedelta or seconds, not {type(duration).__name__}")
    return duration
