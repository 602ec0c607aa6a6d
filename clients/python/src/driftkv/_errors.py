"""Everything that a call raises, apart from the errors of its callbacks and of its misuse.

Invariant: `maybe_applied` is never false for a write that could still become visible.
Not here: how the answers of nodes become errors (`_status`), and retries (`_retry`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, ClassVar


class Error(Exception):
    """A call has failed. The store has changed only if `maybe_applied` says that it may have."""

    code: ClassVar[str] = "UNKNOWN"
    """The name of the node's `ErrorCode` without its prefix, or of an error of the client."""
    maybe_applied: bool = False
    """Whether any attempt of the write may be visible all the same, or become so later."""
    needed: int = 0
    """How many replicas the request needed; 0 if no quorum was involved."""
    got: int = 0
    """How many replicas took part."""

    def __init_subclass__(cls) -> None:
        # Tracebacks show the name that a program can import.
        if cls.__module__ == __name__:
            cls.__module__ = "driftkv"

    def __str__(self) -> str:
        warning = "; the write may become visible later" if self.maybe_applied else ""
        return super().__str__() + warning


Error.__module__ = "driftkv"


class Unavailable(Error):
    """The client has tried until the time was over. The same call may succeed later."""

    code = "UNAVAILABLE"


class NoAnswer(Unavailable):
    """No node could be reached or answered in time, or the time was over before the request."""

    code = "NO_ANSWER"


class QuorumNotReached(Unavailable):
    """Too few replicas took part. `needed` and `got` have the numbers."""

    code = "QUORUM_NOT_REACHED"


class DeadlineExceeded(Unavailable):
    """The node waited in vain for other nodes, or for a region of `wait_for`."""

    code = "DEADLINE_EXCEEDED"


class Overloaded(Unavailable):
    """The node has too much to do."""

    code = "OVERLOADED"


class NotReady(Unavailable):
    """The node does not serve yet."""

    code = "NOT_READY"


class NotResponsible(Unavailable):
    """The write reached a node that no longer owns its key."""

    code = "NOT_RESPONSIBLE"


class ShuttingDown(Unavailable):
    """The node is stopping."""

    code = "SHUTTING_DOWN"


class DiskFull(Unavailable):
    """A node lacks space or memory, or a quota is exceeded. Reads and deletes go on."""

    code = "DISK_FULL"


class TooOld(Unavailable):
    """The data of the node may be older than the read allows."""

    code = "TOO_OLD"


class InvalidArgument(Error, ValueError):
    """The client or a node refuses the request as it is."""

    code = "INVALID_ARGUMENT"


class TooLarge(InvalidArgument):
    """A key, a value or a map exceeds a limit of the cluster."""

    code = "TOO_LARGE"


class BadContext(InvalidArgument):
    """The context is damaged, or belongs to another key or cluster."""

    code = "BAD_CONTEXT"


class RequestIdReused(InvalidArgument):
    """An earlier write of the key had the same request id and another value."""

    code = "REQUEST_ID_REUSED"


class ReplyTooLarge(Error):
    """The reply is larger than the node may send."""

    code = "REPLY_TOO_LARGE"


class Conflict(Error):
    """Another write came first. If `maybe_applied` is true, this one may have been made too."""

    code = "CONFLICT"


class AlreadyExists(Conflict):
    """The key was to be created, but it has a value."""

    code = "ALREADY_EXISTS"


class TooManySiblings(Error):
    """The key cannot take another sibling. `update` with `merge` reduces them to one."""

    code = "TOO_MANY_SIBLINGS"


class Unauthenticated(Error):
    """The cluster is secured, and the client lacks TLS or a valid token."""

    code = "UNAUTHENTICATED"


class PermissionDenied(Error):
    """The user lacks a right to this bucket."""

    code = "PERMISSION_DENIED"


class Unsupported(Error):
    """The address does not know the call. It is no client port, or the nodes are too old."""

    code = "UNSUPPORTED"


class Closed(Error):
    """The client has been closed."""

    code = "CLOSED"


class Siblings(Error):
    """Concurrent writes have left the key with several values, and one was asked for."""

    code = "SIBLINGS"

    def __init__(self, key: bytes, values: Sequence[bytes]) -> None:
        super().__init__(key, values)
        self.key = key
        self.values = list(values)

    def __str__(self) -> str:
        return (
            f"the key {self.key.decode(errors='backslashreplace')!r} has {len(self.values)} "
            "siblings from concurrent writes; give merge= to get, items or get_many, resolve them "
            "with update(key, change, merge=...), read them all with siblings(key), or "
            "declare the bucket with `conflicts: LastWriteWins` if the newest value is enough"
        )


class Incomplete(Error):
    """A batch has failed for some keys. Each key is in `results` or `errors`."""

    code = "INCOMPLETE"

    def __init__(self, results: Mapping[Any, bytes | None], errors: Mapping[Any, Error]) -> None:
        super().__init__(results, errors)
        self.results = dict(results)
        self.errors = dict(errors)
        self.maybe_applied = any(error.maybe_applied for error in errors.values())

    def __repr__(self) -> str:
        return f"Incomplete({str(self)!r})"

    def __str__(self) -> str:
        count = len(self.results) + len(self.errors)
        key, error = next(iter(self.errors.items()))
        return f"{len(self.errors)} of {count} keys failed, first {key!r}: {error}"
