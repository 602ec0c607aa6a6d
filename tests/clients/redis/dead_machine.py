"""A balancer whose first machine dies: it drops all packets, and sends neither FIN nor RST.

The machine dies after it has applied one write, and before it has sent the reply. The next attempt
to connect is lost too, because a Service needs time to notice. Later connections work.
Socket filters of Linux drop the packets, which needs no privileges.
"""

import ctypes
import select
import socket
import struct
from pathlib import Path
from threading import Event

from proxy import Proxy

SO_ATTACH_FILTER = 26
LOAD_HALF_WORD, JUMP_IF_EQUAL, RETURN = 0x28, 0x15, 0x06
SYN_SENT = "02"


class DeadMachine(Proxy):
    def __init__(self, nodes: list[int], last_key: str) -> None:
        super().__init__(nodes)
        self.last_key = f"\r\n{last_key}\r\n".encode()
        self.died, self.closed = Event(), Event()
        self.doomed: list[socket.socket] = []

    def relay(self, client: socket.socket, node: socket.socket) -> None:
        if self.died.is_set():
            super().relay(client, node)
            return
        self.doomed.append(client)
        other = {client: node, node: client}
        while True:
            end = select.select(list(other), [], [])[0][0]
            if self.died.is_set():
                break
            if not (data := end.recv(1 << 16)):
                self.doomed.remove(client)
                return
            other[end].sendall(data)
            if self.last_key in data:
                self.die()
        self.closed.wait()

    def die(self) -> None:
        for end in [self.socket, *self.doomed]:
            drop_packets(end)
        self.died.set()
        while not self.closed.wait(0.2):
            if port := self.connecting_port():
                drop_packets(self.socket, port)
                return

    def connecting_port(self) -> int | None:
        """The port of a client that is trying to connect. Java uses sockets of IPv6 for that."""
        for table in Path("/proc/net").glob("tcp*"):
            for line in table.read_text().splitlines():
                _, local, remote, state, *_ = line.split()
                if state == SYN_SENT and remote.endswith(f":{self.port:04X}"):
                    return int(local.split(":")[1], 16)
        return None

    def server_close(self) -> None:
        self.closed.set()
        super().server_close()


def drop_packets(end: socket.socket, source_port: int | None = None) -> None:
    """Drops all that arrives, or only what comes from one port."""
    steps = [(RETURN, 0, 0, 0)]
    if source_port is not None:
        is_from_port = [(LOAD_HALF_WORD, 0, 0, 0), (JUMP_IF_EQUAL, 0, 1, source_port)]
        steps = [*is_from_port, *steps, (RETURN, 0, 0, 0xFFFF_FFFF)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = struct.pack("HP", len(steps), ctypes.addressof(code))
    end.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, program)
