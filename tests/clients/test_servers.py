"""Runs the Python client in the servers that applications use, with their default settings.

The application is in the folder `servers`. It makes a call at import, so every fork follows one.
"""

import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

import pytest
from harness import (
    OPEN,
    PATIENCE_SECONDS,
    ROOT,
    Server,
    cluster,
    environment,
    eventually,
    run,
    started,
)

KEYS = [f"k{number}" for number in range(6)]
# The ports of the nodes end below this offset.
WEB_OFFSET = 40

GUNICORN = "gunicorn shop:application --bind=127.0.0.1:{port}"
# Each worker is replaced after three requests, so the parent forks again later.
PREFORK = f"{GUNICORN} --workers=2 --max-requests=3"
GEVENT = f"{GUNICORN} --worker-class=gevent"
UVICORN = "uvicorn shop_asgi:application --port={port}"


def request(port: int, method: str, path: str, body: str | None = None) -> tuple[int, str]:
    with closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request(method, path, body)
        response = connection.getresponse()
        return response.status, response.read().decode()


@dataclass(frozen=True)
class Shop:
    """One run of the application, with its own bucket."""

    port: int
    folder: Path

    @property
    def variables(self) -> dict[str, str]:
        return {
            "SHOP_ADDRESS": f"127.0.0.1:{self.port}",
            "SHOP_BUCKET": self.folder.name,
            "PYTHONPATH": f"{ROOT}/clients/python/src:{ROOT}/tests/clients/servers",
            # gunicorn keeps a socket in one of these.
            "HOME": str(self.folder),
            "XDG_RUNTIME_DIR": str(self.folder),
        }

    @contextmanager
    def running(self, command: str, **variables: str) -> Iterator[Server]:
        words = [sys.executable, "-m", *command.format(port=self.port + WEB_OFFSET).split()]
        log = self.folder / "server.log"
        try:
            with started(words, self.folder, log, **self.variables, **variables) as server:
                yield server
        finally:
            print(log.read_text())
        assert "Traceback" not in log.read_text()

    @contextmanager
    def serving(self, command: str, **variables: str) -> Iterator[None]:
        with self.running(command, **variables) as server:
            server.await_line(f"http://127.0.0.1:{self.port + WEB_OFFSET}")
            yield

    def visit(self, path: str) -> tuple[int, str]:
        return request(self.port + WEB_OFFSET, "GET", path)

    def get(self, key: str) -> str | None:
        status, value = request(self.port, "GET", f"/v1/buckets/{self.folder.name}/keys/{key}")
        return value if status == 200 else None

    def await_keys(self, keys: Sequence[str]) -> None:
        for key in keys:
            eventually(f"{key} has a value", partial(self.has, key))

    def has(self, key: str) -> bool:
        return self.get(key) is not None

    def change(self, keys: Sequence[str]) -> None:
        """Gives each key its name as its value."""
        for key in keys:
            path = f"/v1/buckets/{self.folder.name}/keys/{key}"
            assert request(self.port, "PUT", path, key)[0] < 300


@pytest.fixture(scope="module")
def nodes(port: int, tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    with cluster(OPEN, tmp_path_factory.mktemp("cluster"), port):
        yield port


@pytest.fixture
def shop(nodes: int, tmp_path_factory: pytest.TempPathFactory) -> Shop:
    return Shop(nodes, tmp_path_factory.mktemp("shop"))


@pytest.mark.parametrize(
    ("command", "variables"),
    [
        pytest.param(PREFORK, {}, id="prefork"),
        pytest.param(f"{PREFORK} --preload", {}, id="preload"),
        pytest.param(f"{PREFORK} --preload", {"SHOP_CLOSES": "yes"}, id="preload_and_close"),
        pytest.param(f"{GUNICORN} --preload --threads=4", {}, id="threads"),
        pytest.param(GEVENT, {}, id="gevent"),
        pytest.param(f"{GEVENT} --preload", {}, id="gevent_and_preload"),
        pytest.param(UVICORN, {}, id="uvicorn"),
    ],
)
def test_a_web_server_answers_parallel_requests(
    shop: Shop, command: str, variables: dict[str, str]
) -> None:
    paths = [f"/work/k{number}" for number in range(8)]
    with shop.serving(command, **variables), ThreadPoolExecutor(4) as pool:
        assert list(pool.map(shop.visit, paths)) == [(200, "done")] * len(paths)


@pytest.mark.parametrize(
    ("command", "count"),
    [
        pytest.param(f"{PREFORK} --preload", 1, id="preload"),
        # These are more than gevent's own pool has threads.
        pytest.param(GEVENT, 20, id="gevent"),
        pytest.param(f"{GEVENT} --preload", 20, id="gevent_and_preload"),
        pytest.param(UVICORN, 20, id="uvicorn"),
    ],
)
def test_requests_that_watch_hold_up_no_others(shop: Shop, command: str, count: int) -> None:
    keys = [f"k{number}" for number in range(count)]
    with shop.serving(command), ThreadPoolExecutor(count) as pool:
        answers = pool.map(shop.visit, [f"/watch/{key}" for key in keys])
        shop.await_keys([f"{key}-watched" for key in keys])
        assert shop.visit("/work/other") == (200, "done")
        shop.change(keys)
        assert list(answers) == [(200, key) for key in keys]


def test_celery_replaces_its_children_after_calls_in_the_parent(shop: Shop) -> None:
    with shop.running("celery --app=shop_celery worker --concurrency=2 --max-tasks-per-child=2"):
        shop.await_keys(KEYS)
    assert len({shop.get(key) for key in KEYS} - {shop.get("parent")}) >= 3


def in_pool(shop: Shop, *arguments: str) -> list[str]:
    words = [sys.executable, "-m", "shop_pool", *arguments]
    return run(words, shop.folder, environment(**shop.variables)).split()


@pytest.mark.parametrize("method", ["fork", "spawn"])
def test_multiprocessing_starts_children_while_the_parent_works(shop: Shop, method: str) -> None:
    assert in_pool(shop, method, "work", *KEYS[:3]) == ["done"] * 3
    assert len({shop.get(key) for key in [*KEYS[:3], "parent"]}) == 4


def test_a_forked_child_watches(shop: Shop) -> None:
    with ThreadPoolExecutor(1) as pool:
        answers = pool.submit(in_pool, shop, "fork", "watch", "k")
        shop.await_keys(["k-watched"])
        shop.change(["k"])
        assert answers.result() == ["k"]
