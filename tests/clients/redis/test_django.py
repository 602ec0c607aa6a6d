"""Django's cache under several threads, and Django's own tests of its cache and sessions."""

import subprocess
import sys
import tarfile
import tempfile
from concurrent.futures import ThreadPoolExecutor
from importlib.metadata import version
from pathlib import Path

import pytest
from django.core.cache.backends.redis import RedisCache
from harness import COMMAND_SECONDS_MAX, environment, run
from page import settings
from projects import CACHE
from proxy import Store
from redis import ResponseError

THREADS = 8
SUITES = ["cache.tests.RedisCacheTests", "sessions_tests.tests.CacheSessionTests"]


def cache_at(store: Store) -> RedisCache:
    """A cache with the settings of the manual, and connections of its own."""
    names: dict[str, dict[str, dict[str, object]]] = {}
    exec(settings("CACHES", store.url), names)
    return RedisCache(store.url, names["CACHES"]["default"])


def django_tests() -> Path:
    """The tests of the installed Django. Only its source package has them."""
    home = CACHE / f"django-{version('django')}"
    if not home.exists():
        with tempfile.TemporaryDirectory(dir=CACHE) as name:
            work, wanted = Path(name), f"django=={version('django')}"
            pip = [sys.executable, "-m", "pip"]
            run([*pip, "download", "--no-deps", "--no-binary=django", wanted], work)
            with tarfile.open(next(work.glob("*.tar.gz"))) as archive:
                tests = [it for it in archive if it.name.startswith(f"{home.name}/tests/")]
                archive.extractall(work, tests, filter="data")
            (work / home.name).rename(home)
    return home / "tests"


@pytest.mark.parametrize("software", ["Django's cache"])
def test_one_thread_wins_each_add_and_no_increment_is_lost(store: Store) -> None:
    def work(thread: int) -> tuple[list[int], list[int]]:
        cache, own = cache_at(store), {f"own-{thread}-{at}": [thread, at] for at in range(5)}
        cache.set_many(own)
        assert cache.get_many(own) == own
        cache.delete_many(own)
        assert cache.get_many(own) == {}
        won = [at for at in range(20) if cache.add(f"prize-{at}", thread)]
        return won, [cache.incr("hits") for _ in range(20)]

    cache_at(store).clear()
    cache_at(store).set("hits", 0)
    with ThreadPoolExecutor(THREADS) as threads:
        results = list(threads.map(work, range(THREADS)))
    assert sorted(at for won, _ in results for at in won) == list(range(20))
    assert sorted(hit for _, hits in results for hit in hits) == list(range(1, 20 * THREADS + 1))


@pytest.mark.parametrize("software", ["refused"])
def test_each_allowance_of_the_cache_is_needed_and_its_error_names_it(store: Store) -> None:
    cache_at(store).set("hits", 0)
    with pytest.raises(ResponseError, match=r"Conditions.*spec\.redis\.databases"):
        cache_at(store).add("prize", 1)
    with pytest.raises(ResponseError, match=r"Counters.*spec\.redis\.databases"):
        cache_at(store).incr("hits")
    with pytest.raises(ResponseError, match=r"ManyKeys.*spec\.redis\.databases"):
        cache_at(store).clear()
    assert cache_at(store).get_many(["hits", "prize"]) == {"hits": 0}


@pytest.mark.parametrize("software", ["Django's cache"])
def test_djangos_own_tests_pass(store: Store, tmp_path: Path) -> None:
    tests = django_tests()
    ours = settings("CACHES", store.url.removesuffix("/0"))
    (tmp_path / "ours.py").write_text(f"from test_sqlite import *\n{ours}")
    words = [sys.executable, str(tests / "runtests.py"), "--settings=ours", "--parallel=1", *SUITES]
    done = subprocess.run(
        words,
        cwd=tmp_path,
        env=environment(PYTHONPATH=str(tmp_path)),
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS_MAX,
    )
    assert done.returncode == 0, done.stderr
    # 129 must pass. Django skips the other three with any Redis.
    assert "Ran 132 tests" in done.stderr, done.stderr
    assert "OK (skipped=3)" in done.stderr, done.stderr
