"""The CA and the token of one user, from a folder such as a mounted Secret.

Invariants: the token is never shown. The folder is read again at most once a second, unless a
node refuses the token. While it cannot be used, the last good content stays.
"""

from __future__ import annotations

import contextlib
import os
import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path

from driftkv._errors import InvalidArgument

READ_EVERY = 1.0
_FILE_BYTES_MAX = 1 << 20


@dataclass(frozen=True)
class Identity:
    """What the folder held at one time."""

    ca: bytes = field(repr=False)
    token: str = field(repr=False)


class Credentials:
    """Follows one folder. Threads may share it, because it only ever replaces whole values."""

    def __init__(self, folder: str | os.PathLike[str], now: float) -> None:
        self._folder = Path(folder).absolute()
        self._identity = self._read(None)
        self._read_at = now

    def address(self) -> str:
        """The cluster's `host:port`."""
        host, port = self._text("host"), self._text("port")
        return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"

    def identity(self, now: float) -> Identity:
        return self.reload(now) if now - self._read_at >= READ_EVERY else self._identity

    def reload(self, now: float) -> Identity:
        self._read_at = now
        with contextlib.suppress(InvalidArgument):
            self._identity = self._read(self._identity)
        return self._identity

    def _read(self, known: Identity | None) -> Identity:
        ca, token = self._text("ca.crt"), self._text("token")
        if not re.fullmatch(r"[!-~]+", token):
            raise InvalidArgument(f"{self._folder / 'token'} does not hold a token")
        if known is None or known.ca != ca.encode():
            try:
                ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=ca)
            except (ssl.SSLError, ValueError, TypeError):
                raise InvalidArgument(
                    f"{self._folder / 'ca.crt'} has no whole certificate"
                ) from None
        return Identity(ca.encode(), token)

    def _text(self, name: str) -> str:
        path = self._folder / name
        try:
            with path.open("rb") as file:
                return file.read(_FILE_BYTES_MAX).decode("utf-8-sig").strip()
        except FileNotFoundError:
            advice = (
                "give an address"
                if name in ("host", "port")
                else "credentials are a folder with ca.crt and token, such as a user's Secret"
            )
            raise InvalidArgument(f"there is no {path}; {advice}") from None
        except OSError as error:
            raise InvalidArgument(f"cannot read {path}: {error.strerror}") from None
        except UnicodeDecodeError:
            raise InvalidArgument(f"{path} is not UTF-8 text") from None
