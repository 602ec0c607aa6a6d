"""Spring Session, PHP's sessions and Rails' cache. They need Java, PHP and Ruby."""

import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from pathlib import Path

import pytest
from commands import command_of
from harness import PATIENCE_SECONDS, run
from proxy import Store
from redis import Redis
from stores import ALL_ALLOWANCES, node_pid, nodes
from visits import THREADS, log_in_and_out, serving, ttls, visit

HERE = Path(__file__).parent
SPRING, PHP, LOCKING_PHP = (
    "Spring Session, not indexed",
    "PHP's sessions",
    "PHP's sessions with locking",
)


def sites(software: str, store: Store, folder: Path) -> AbstractContextManager[list[int]]:
    if software == SPRING:
        classes = run([HERE / "spring/install"], HERE, os.environ).strip()
        # Without their optimising compiler, three JVMs start sooner.
        words = ["java", "-XX:TieredStopAtLevel=1", "-cp", classes, "site.Site"]
        words += [f"--spring.data.redis.url={store.url}", "--server.address=127.0.0.1"]
        return serving([*words, "--server.port=PORT"], "Started Site", folder)
    path = f"tcp://127.0.0.1:{store.proxy.port}?database={store.number}"
    words = ["php", "-dsession.save_handler=redis", f'-dsession.save_path="{path}"']
    if software == LOCKING_PHP:
        # By default, phpredis gives up on a lock too soon for a busy machine.
        words += ["-dredis.session.locking_enabled=1", "-dredis.session.lock_wait_time=10000"]
        words += [f"-dredis.session.lock_retries={PATIENCE_SECONDS * 100}"]
    return serving([*words, "-t", str(HERE / "php"), "-S127.0.0.1:PORT"], "started", folder)


@pytest.mark.parametrize("software", [SPRING, PHP, LOCKING_PHP])
def test_a_login_moves_the_session_to_a_new_id_and_a_logout_ends_it(
    software: str, store: Store, tmp_path: Path
) -> None:
    def move(number: int) -> None:
        first, second, third = (ports[(number + at) % 3] for at in range(3))
        old = visit(first, "/count").cookie
        new = visit(second, "/login/ada", old).cookie
        assert new not in ["", old]
        assert visit(third, "/count", new).text == "2"
        assert [visit(port, "/whoami", new).text for port in ports] == ["ada"] * 3
        assert [visit(port, "/whoami", old).text for port in ports] == ["nobody"] * 3
        assert visit(first, "/logout", new).status == 200

    with sites(software, store, tmp_path) as ports, ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(move, range(24)))
        assert ttls(store) == []
        log_in_and_out(ports)
    # Spring keeps a session for 30 minutes, and PHP for 24.
    assert [1200 < ttl <= 1800 for ttl in ttls(store)] == [True] * 10


@pytest.mark.parametrize("software", [LOCKING_PHP])
def test_the_requests_of_a_locked_session_take_turns(
    software: str, store: Store, tmp_path: Path
) -> None:
    with sites(software, store, tmp_path) as ports, ThreadPoolExecutor(THREADS) as threads:
        cookie = visit(ports[0], "/login/ada").cookie
        counts = set(threads.map(lambda at: visit(ports[at % 3], "/count", cookie).text, range(60)))
        assert counts == {str(count) for count in range(1, 61)}
        assert visit(ports[0], "/logout", cookie).status == 200


@pytest.mark.parametrize("software", ["Rails' cache"])
def test_the_threads_of_rails_share_one_cache(store: Store) -> None:
    seen = run(["ruby", HERE / "apps/rails_cache.rb", store.url, str(THREADS)], HERE)
    assert json.loads(seen) == {
        "errors": [],
        "won": list(range(20)),
        "hits": list(range(1, 20 * THREADS + 1)),
        "own": [[True, 5, {}]] * THREADS,
        "fetched": ["first", "first"],
        "expiring": {"hits": True, "page": True},
        "cleared": {},
    }


def test_rails_fills_its_cache_ten_times_beside_sessions_while_a_node_is_away(
    tmp_path: Path,
) -> None:
    target, allow = 2_000, {0: ALL_ALLOWANCES, 1: ["Conditions"]}
    buckets = [{"name": "db0", "evictAbove": {"keys": target}}]
    with nodes(tmp_path, allow, buckets=buckets) as ports:
        first, second, third = (f"redis://127.0.0.1:{port}" for port in ports)
        django = command_of("Django's sessions", f"{second}/1", tmp_path)
        rails = ["ruby", str(HERE / "apps/rails_fill.rb"), first, str(10 * target)]
        Redis.from_url(third).set("deleted", "old")
        absent = node_pid(ports[2])
        os.kill(absent, signal.SIGSTOP)
        try:
            with serving(django, "Listening at", tmp_path) as site, ThreadPoolExecutor(1) as pool:
                cookie = visit(site[0], "/login/ada").cookie
                assert Redis.from_url(first).delete("deleted") == 1
                filling = pool.submit(run, rails, HERE)
                while not filling.done():
                    log_in_and_out(site)
                assert json.loads(filling.result()) == []
                assert visit(site[1], "/whoami", cookie).text == "ada"
        finally:
            os.kill(absent, signal.SIGCONT)
        returned = Redis.from_url(third, socket_timeout=PATIENCE_SECONDS)
        assert returned.exists("deleted", "page-0") == 0
        assert target / 2 < returned.dbsize() < 3 * target
