"""Turns what gRPC and the nodes report into errors, as `proto/src/error.rs` does.

The trailer `driftkv-error-bin` has a node's decision. Without it, something else has ended the
call, so a write may have been applied unless the status rules that out.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote

from google.protobuf.message import DecodeError
from grpc import StatusCode

from driftkv import _errors as errors
from driftkv import _kv as kv

TRAILER = "driftkv-error-bin"

_BY_CODE: dict[int, type[errors.Error]] = {
    getattr(kv, f"ERROR_CODE_{kind.code}"): kind
    for kind in vars(errors).values()
    if isinstance(kind, type)
    and issubclass(kind, errors.Error)
    and hasattr(kv, f"ERROR_CODE_{kind.code}")
}
_REFUSALS: dict[StatusCode, type[errors.Error]] = {
    StatusCode.INVALID_ARGUMENT: errors.InvalidArgument,
    StatusCode.NOT_FOUND: errors.Error,
    StatusCode.ALREADY_EXISTS: errors.AlreadyExists,
    StatusCode.PERMISSION_DENIED: errors.PermissionDenied,
    StatusCode.UNAUTHENTICATED: errors.Unauthenticated,
    StatusCode.FAILED_PRECONDITION: errors.Error,
    StatusCode.OUT_OF_RANGE: errors.TooLarge,
}
# Only these messages of gRPC show that a call had no connection. Otherwise its outcome is unknown.
_UNCONNECTED = (
    "failed to connect to all addresses",
    "DNS resolution failed",
    "errors resolving",
)
# Some proxies say this while they find no node. gRPC gives it the code of an unknown call.
# It may also replace a page of 502 which the proxy lacks, so a node may have had the write.
_NOT_FOUND = "Received http2 header with status: 404"


@dataclass(frozen=True)
class Failure:
    """Why one attempt has failed. Many requests of a Session can share it."""

    kind: type[errors.Error]
    message: str
    maybe_applied: bool = False
    needed: int = 0
    got: int = 0
    is_silent: bool = False
    is_unconnected: bool = False
    is_over_quota: bool = False
    is_interrupted: bool = False
    """The client itself has ended the attempt, so it says nothing about the node."""

    @property
    def is_passing(self) -> bool:
        """Whether the same request may succeed later."""
        return issubclass(self.kind, errors.Unavailable) and not self.is_over_quota

    def error(self, maybe_applied: bool) -> errors.Error:
        """The exception for a call that ends with this, given the outcomes of all its attempts."""
        error = self.kind(self.message)
        error.maybe_applied, error.needed, error.got = maybe_applied, self.needed, self.got
        return error


CLOSED = Failure(errors.Closed, "the client is closed")
_REPLACED = "the connection was closed for a fork, or replaced by a faster one"
INTERRUPTED = Failure(errors.NoAnswer, _REPLACED, True, is_interrupted=True)
POSTPONED = Failure(errors.NoAnswer, _REPLACED, False, is_interrupted=True)


def silence(address: str) -> Failure:
    return Failure(errors.NoAnswer, f"no answer from {address} in time", True, is_silent=True)


def from_node(error: kv.Error, unknown: type[errors.Error] = errors.Error) -> Failure:
    """What a node has decided. `unknown` stands for the codes of later releases."""
    kind = _BY_CODE.get(error.code, unknown)
    message = kind.code.lower().replace("_", " ")
    if error.needed:
        message += f": needed {error.needed}, got {error.got}"
    if error.message:
        message += f" ({error.message})" if error.needed else f": {error.message}"
    is_over_quota = kind is errors.DiskFull and error.message.startswith("quota exceeded")
    return Failure(
        kind, message, error.maybe_applied, error.needed, error.got, is_over_quota=is_over_quota
    )


def from_status(
    address: str, code: StatusCode, details: str | None, trailers: Iterable[Any] | None
) -> Failure:
    """Why a call to `address` has ended with this status."""
    for name, value in trailers or ():
        if name == TRAILER:
            try:
                error = kv.Error.FromString(value)
            except DecodeError:
                break
            is_passing = code in (StatusCode.UNAVAILABLE, StatusCode.RESOURCE_EXHAUSTED)
            return from_node(error, errors.Unavailable if is_passing else errors.Error)
    # A status that comes at the deadline may still be percent-encoded, as it was on the wire.
    details = unquote(details) if details else code.name
    if code is StatusCode.UNIMPLEMENTED and _NOT_FOUND in details:
        problem = "a proxy or another web server answers with the HTTP status 404"
        return Failure(errors.NoAnswer, f"no answer from {address}: {problem}", maybe_applied=True)
    if code is StatusCode.UNIMPLEMENTED:
        advice = "check that it is a client port, and upgrade the nodes"
        return Failure(errors.Unsupported, f"{address} does not know this call; {advice}")
    if code in _REFUSALS:
        return Failure(_REFUSALS[code], f"{address} refuses the call ({code.name}): {details}")
    # The server watches our deadline too, and cancels the call if its timer comes first.
    has_expired = code is StatusCode.CANCELLED and details == "Timeout expired"
    if code is StatusCode.DEADLINE_EXCEEDED or has_expired:
        return silence(address)
    is_unconnected = code is StatusCode.UNAVAILABLE and details.startswith(_UNCONNECTED)
    message = f"no answer from {address}: {details}{_advice(details)}"
    return Failure(errors.NoAnswer, message, not is_unconnected, is_unconnected=is_unconnected)


def _advice(details: str) -> str:
    if "CERTIFICATE_VERIFY_FAILED" in details:
        return "; check the clock, and that ca.crt is of this cluster"
    if "WRONG_VERSION_NUMBER" in details:
        return "; the node speaks no TLS, so its cluster is unsecured and needs no credentials"
    return ""
