"""Serves a site in several processes, and visits it as browsers do."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple

from harness import PATIENCE_SECONDS, claimed_ports, started
from proxy import Store
from redis import Redis

THREADS = 8


class Page(NamedTuple):
    status: int
    text: str
    cookie: str


def visit(port: int, path: str, cookie: str = "") -> Page:
    with closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request("GET", path, headers={"Cookie": cookie})
        reply = connection.getresponse()
        new_cookie = reply.getheader("Set-Cookie", "").split(";")[0]
        return Page(reply.status, reply.read().decode(), new_cookie)


@contextmanager
def serving(words: list[str], ready: str, folder: Path, count: int = 3) -> Iterator[list[int]]:
    """Gives the ports once each process has printed `ready`. PORT in the last word is its port."""
    with claimed_ports() as base, ExitStack() as stack:
        ports, servers = list(range(base, base + count)), []
        for port in ports:
            command = [*words[:-1], words[-1].replace("PORT", str(port))]
            servers.append(stack.enter_context(started(command, folder, folder / f"{port}.log")))
        for server in servers:
            server.await_line(ready)
        yield ports


def log_in_and_out(ports: list[int]) -> None:
    """Forty users log in and thirty of them log out. All three processes must see each step."""

    def come_and_go(number: int) -> None:
        def seen() -> list[tuple[int, str]]:
            return [visit(port, "/whoami", cookie)[:2] for port in ports]

        cookie = visit(ports[number % 3], f"/login/user{number}").cookie
        assert seen() == [(200, f"user{number}")] * 3
        if number % 4 != 0:
            assert visit(ports[(number + 1) % 3], "/logout", cookie).status == 200
            # Someone who has kept the cookie gets nothing for it.
            assert seen() == [(200, "nobody")] * 3

    with ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(come_and_go, range(40)))


def ttls(store: Store) -> list[int]:
    with Redis.from_url(store.url) as client:
        return [client.ttl(key) for key in client.scan_iter()]
