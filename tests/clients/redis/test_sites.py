"""Sessions and rate limits of Django, Flask and Express, each in three processes with threads."""

import os
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness import run
from page import settings
from proxy import Store
from visits import THREADS, log_in_and_out, serving, ttls, visit

HERE = Path(__file__).parent
# The application, and a name in its block of settings in the manual.
PYTHON_SITES = {
    "Django's sessions": ("django_site:app", "CACHES"),
    "Flask-Session": ("flask_site:sessions()", "SESSION_REDIS"),
    "Flask-Limiter": ("flask_site:limited()", "RATELIMIT_STORAGE_URI"),
}
EXPRESS_SITES = {"connect-redis": "sessions", "express-rate-limit": "limited"}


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
