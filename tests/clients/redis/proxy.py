"""One address that gives each new connection to the next node, as a Service of Kubernetes does."""

import select
import socket
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import cycle
from socketserver import BaseRequestHandler, ThreadingTCPServer
from threading import Lock, Thread


class Proxy(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, nodes: list[int]) -> None:
        super().__init__(("127.0.0.1", 0), BaseRequestHandler)
        self.port = self.server_address[1]
        self.turns, self.lock = cycle(nodes), Lock()
        self.connections: Counter[int] = Counter()
        self.unready: set[int] = set()
        """These nodes get no new connections."""
        self.reads_to_drop = 0
        """So many connections are closed when they send a GET, as by a node that stops."""

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        with self.lock:
            port = next(port for port in self.turns if port not in self.unready)
            self.connections[port] += 1
        with suppress(ConnectionError), socket.create_connection(("127.0.0.1", port)) as node:
            self.relay(request, node)

    def relay(self, client: socket.socket, node: socket.socket) -> None:
        other = {client: node, node: client}
        for end in other:
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            for end in select.select(list(other), [], [])[0]:
                data = end.recv(1 << 16)
                if self.reads_to_drop and b"\r\nGET\r\n" in data:
                    self.reads_to_drop -= 1
                    return
                if not data:
                    return
                other[end].sendall(data)


@dataclass
class Store:
    """One database behind the proxy."""

    proxy: Proxy
    number: int

    @property
    def url(self) -> str:
        return f"redis://127.0.0.1:{self.proxy.port}/{self.number}"


@contextmanager
def spreading(nodes: list[int]) -> Iterator[Proxy]:
    with Proxy(nodes) as proxy:
        Thread(target=proxy.serve_forever, args=[0.05]).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
