"""Sessions and rate limits of Django, Flask and Express, each in three processes with threads."""

from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from commands import command_of
from proxy import Store
from visits import THREADS, log_in_and_out, serving, ttls, visit


@contextmanager
def sites(software: str, store: Store, folder: Path, count: int = 3) -> Iterator[list[int]]:
    with serving(command_of(software, store.url, folder), "Listening at", folder, count) as ports:
        yield ports


@pytest.mark.parametrize("software", ["Django's sessions", "Flask-Session", "connect-redis"])
def test_a_login_and_a_logout_hold_in_every_process(
    software: str, store: Store, tmp_path: Path
) -> None:
    with sites(software, store, tmp_path) as ports:
        log_in_and_out(ports)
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
