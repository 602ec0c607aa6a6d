"""A network between a client and the node, whose connections can be held up or go silent."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Iterator


class Connection:
    def __init__(self) -> None:
        self.is_passing = threading.Event()
        """While this is clear, the client hears nothing."""
        self.is_closed = False


class Relay:
    """The connections after the first `held_count` pass at once."""

    def __init__(self, listener: socket.socket, target: str, held_count: float) -> None:
        self.address = f"127.0.0.1:{listener.getsockname()[1]}"
        self.connections: list[Connection] = []
        self._listener = listener
        self._target = ("127.0.0.1", int(target.split(":")[1]))
        self._held_count = held_count

    def accept(self) -> None:
        with contextlib.suppress(OSError), contextlib.ExitStack() as sockets:
            while True:
                near = sockets.enter_context(self._listener.accept()[0])
                far = sockets.enter_context(socket.create_connection(self._target))
                connection = Connection()
                if len(self.connections) >= self._held_count:
                    connection.is_passing.set()
                self.connections.append(connection)
                for work in (_forward, _answer):
                    threading.Thread(target=work, args=(near, far, connection), daemon=True).start()


def _forward(near: socket.socket, far: socket.socket, connection: Connection) -> None:
    with contextlib.suppress(OSError):
        while data := near.recv(1 << 16):
            far.sendall(data)
    connection.is_closed = True
    with contextlib.suppress(OSError):
        far.shutdown(socket.SHUT_RDWR)


def _answer(near: socket.socket, far: socket.socket, connection: Connection) -> None:
    with contextlib.suppress(OSError):
        while data := far.recv(1 << 16):
            connection.is_passing.wait()
            near.sendall(data)


@contextlib.contextmanager
def relayed(target: str, held_count: float = 0) -> Iterator[Relay]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        relay = Relay(listener, target, held_count)
        threading.Thread(target=relay.accept, daemon=True).start()
        try:
            yield relay
        finally:
            with contextlib.suppress(OSError):
                listener.shutdown(socket.SHUT_RDWR)
            for connection in relay.connections:
                connection.is_passing.set()
