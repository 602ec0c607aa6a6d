"""Sessions and rate limits of Django, Flask and Express, each in three processes with threads."""

import os
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import NamedTuple

import pytest
from harness import PATIENCE_SECONDS, claimed_ports, run, started
from page import settings
from proxy import Store
from redis import Redis

HERE = Path(__file__).parent
THREADS = 8
# The application, and a name in its block of settings in the manual.
PYTHON_SITES = {
    "Django's sessions": ("django_site:app", "CACHES"),
    "Flask-Session": ("flask_site:sessions()", "SESSION_REDIS"),
    "Flask-Limiter": ("flask_site:limited()", "RATELIMIT_STORAGE_URI"),
}
EXPRESS_SITES = {"connect-redis": "sessions", "express-rate-limit": "limited"}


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


def command_of(software: str, url: str, folder: Path) -> list[str]:
    """The command that serves a site. PORT stands for its port."""
    if software in EXPRESS_SITES:
        node = run([HERE / "express/install"], HERE, os.environ).split(":")[0] + "/node"
        return [node, str(HERE / "express/site.js"), EXPRESS_SITES[software], url, "PORT"]
    app, name = PYTHON_SITES[software]
    (folder / "settings.py").write_text(settings(name, url))
    options = ["--threads=4", "--no-control-socket", f"--pythonpath={HERE / 'apps'}"]
    return [sys.executable, "-m", "gunicorn", *options, app, "--bind=127.0.0.1:PORT"]


@contextmanager
def sites(software: str, store: Store, folder: Path, count: int = 3) -> Iterator[list[int]]:
    *words, last = command_of(software, store.url, folder)
    with claimed_ports() as base, ExitStack() as stack:
        ports, servers = list(range(base, base + count)), []
        for port in ports:
            command = [*words, last.replace("PORT", str(port))]
            servers.append(stack.enter_context(started(command, folder, folder / f"{port}.log")))
        for server in servers:
            server.await_line("Listening at")
        yield ports


def ttls(store: Store) -> list[int]:
    with Redis.from_url(store.url) as client:
        return [client.ttl(key) for key in client.scan_iter()]


@pytest.mark.parametrize("software", ["Django's sessions", "Flask-Session", "connect-redis"])
def test_a_login_and_a_logout_hold_in_every_process(
    software: str, store: Store, tmp_path: Path
) -> None:
    def come_and_go(number: int) -> None:
        def seen() -> list[tuple[int, str]]:
            return [visit(port, "/whoami", cookie)[:2] for port in ports]

        cookie = visit(ports[number % 3], f"/login/user{number}").cookie
        assert seen() == [(200, f"user{number}")] * 3
        if number % 4 != 0:
            assert visit(ports[(number + 1) % 3], "/logout", cookie).status == 200
            # Someone who has kept the cookie gets nothing for it.
            assert seen() == [(200, "nobody")] * 3

    with sites(software, store, tmp_path) as ports, ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(come_and_go, range(40)))
    assert [ttl > 3600 for ttl in ttls(store)] == [True] * 10


@pytest.mark.parametrize("software", ["Flask-Limiter", "express-rate-limit"])
def test_exactly_as_many_requests_pass_as_the_limit_allows(
    software: str, store: Store, tmp_path: Path
) -> None:
    with sites(software, store, tmp_path) as ports, ThreadPoolExecutor(THREADS) as threads:
        statuses = Counter(threads.map(lambda at: visit(ports[at % 3], "/").status, range(120)))
    assert statuses == {200: 50, 429: 70}
    assert [0 < ttl <= 3600 for ttl in ttls(store)] == [True]


@pytest.mark.parametrize("software", ["Django's sessions"])
def test_django_outlasts_three_closed_connections_with_the_settings_of_the_manual(
    software: str, store: Store, tmp_path: Path
) -> None:
    with sites(software, store, tmp_path, count=1) as (port,):
        cookie = visit(port, "/login/ada").cookie
        store.proxy.reads_to_drop = 3
        assert visit(port, "/whoami", cookie).text == "ada"
        assert store.proxy.reads_to_drop == 0
        assert visit(port, "/logout", cookie).status == 200
