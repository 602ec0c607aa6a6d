"""A Redis client that hides nothing: a reply keeps the mark of its type in RESP2 or RESP3."""

import socket
from collections.abc import Sequence
from typing import NamedTuple

from harness import PATIENCE_SECONDS

Command = tuple[bytes, ...]


class Reply(NamedTuple):
    mark: str
    """The first byte on the wire, or `$-1` and `*-1` for the two nulls of RESP2."""
    text: bytes = b""
    items: tuple["Reply", ...] = ()
    """A map has its keys and values in turn."""

    def __str__(self) -> str:
        if self.mark in ["*", "%", "~", ">"]:
            return f"{self.mark}[{', '.join(map(str, self.items))}]"
        return self.mark + (show(self.text) if self.text or self.mark == "$" else "")


CLOSED = Reply("the connection was closed")


def show(word: bytes) -> str:
    """Writes a word as valkey-cli reads it, unless it is very long."""
    if len(word) > 400:
        return f"({len(word)} bytes)"
    plain = range(0x20, 0x7F)
    text = "".join(chr(c) if c in plain and c not in b'"\\' else f"\\x{c:02x}" for c in word)
    return text if text and not set(text) & set(" '\\") else f'"{text}"'


def command(*words: str | bytes | int) -> Command:
    return tuple(word if isinstance(word, bytes) else str(word).encode() for word in words)


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), PATIENCE_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def close(self) -> None:
        self.input.close()
        self.socket.close()

    def send(self, commands: Sequence[Command]) -> None:
        parts = []
        for words in commands:
            parts.append(b"*%d\r\n" % len(words))
            parts += [b"$%d\r\n%s\r\n" % (len(word), word) for word in words]
        self.socket.sendall(b"".join(parts))

    def receive(self) -> Reply:
        try:
            line = self.input.readline()
        except ConnectionResetError:
            return CLOSED
        if not line:
            return CLOSED
        assert line.endswith(b"\r\n"), line
        mark, text = chr(line[0]), line[1:-2]
        if mark in "$*" and text == b"-1":
            return Reply(f"{mark}-1")
        if mark in "$=":
            body = self.input.read(int(text) + 2)
            assert body.endswith(b"\r\n"), body
            return Reply(mark, body[:-2])
        if mark in "*%~>":
            count = int(text) * (2 if mark == "%" else 1)
            return Reply(mark, items=tuple(self.receive() for _ in range(count)))
        return Reply(mark, text)

    def call(self, *words: str | bytes | int) -> Reply:
        self.send([command(*words)])
        return self.receive()
