"""Traefik's rate limit, redis_exporter and Laravel, each as its makers ship it."""

import json
import os
import signal
from contextlib import suppress
from pathlib import Path

import pytest
from harness import ROOT, eventually, run
from page import ALLOWANCES
from proxy import Store
from redis import Redis
from stores import node_pid, nodes
from visits import serving, visit

HERE = Path(__file__).parent


def await_page(port: int, path: str, text: str) -> None:
    def shows() -> bool:
        with suppress(ConnectionRefusedError):
            return text in visit(port, path).text
        return False

    eventually(f"{path} shows {text!r}", shows)


@pytest.mark.parametrize("software", ["Traefik's rate limit"])
def test_three_traefiks_share_one_rate_limit(store: Store, tmp_path: Path) -> None:
    folder = run([ROOT / "tests/conda-package", "traefik=3.7.1"], ROOT, os.environ).strip()
    redis = {"endpoints": [f"127.0.0.1:{store.proxy.port}"], "db": store.number}
    limit = {"rateLimit": {"average": 1, "period": "1h", "burst": 5, "redis": redis}}
    routers = {
        "ready": {"rule": "Path(`/ready`)", "service": "ping@internal"},
        "limited": {"rule": "Path(`/`)", "service": "ping@internal", "middlewares": ["limit"]},
    }
    routes = {"http": {"routers": routers, "middlewares": {"limit": limit}}}
    (tmp_path / "routes.yaml").write_text(json.dumps(routes))
    words = [f"{folder}/traefik", "--global.checkNewVersion=false", "--log.level=INFO"]
    words += ["--global.sendAnonymousUsage=false", "--providers.file.filename=routes.yaml"]
    words += ["--ping.manualRouting=true", "--ping.entryPoint=web"]
    words += ["--entryPoints.web.address=127.0.0.1:PORT"]
    with serving(words, "Starting provider", tmp_path) as ports:
        for port in ports:
            await_page(port, "/ready", "OK")
        assert [visit(ports[at % 3], "/").status for at in range(12)] == [200] * 5 + [429] * 7


def test_redis_exporter_shows_the_keys_and_only_probes(tmp_path: Path) -> None:
    with nodes(tmp_path, {0: []}) as ports, Redis("127.0.0.1", ports[0]) as redis:
        for number in range(100):
            redis.set(f"key{number}", 1, ex=3600 if number < 40 else None)
        words = ["prometheus-redis-exporter", f"-redis.addr=127.0.0.1:{ports[1]}"]
        words += ["-web.listen-address=127.0.0.1:PORT"]
        with serving(words, "Providing metrics", tmp_path, count=1) as [port]:
            await_page(port, "/metrics", 'redis_db_keys{db="db0"} 100\n')
            lines = visit(port, "/metrics").text.splitlines()
        status = json.loads(run(["driftkv", "status", "--output=json"], tmp_path))
    metrics = dict(line.rsplit(" ", 1) for line in lines)
    assert metrics['redis_db_keys_expiring{db="db0"}'] == "40"
    for name in ["up", "connected_clients", "memory_used_bytes", "commands_processed_total"]:
        assert float(metrics[f"redis_{name}"]) > 0
    assert {errors["reason"] for errors in status["nodes"][1]["redisErrors"]} == {"probe"}


def test_laravel_throws_without_a_quorum_and_for_a_job_that_is_not_stored(tmp_path: Path) -> None:
    def first_words(*actions: str) -> list[str]:
        url = f"redis://127.0.0.1:{ports[0]}"
        printed = run(["php", HERE / "apps/laravel.php", url, *actions], HERE)
        return [line.split()[0] for line in printed.splitlines()]

    with nodes(tmp_path, {0: ALLOWANCES["Laravel's throttle"]}) as ports:
        assert first_words(*["login"] * 4, "push") == [*["passed"] * 3, "throttled", "LIMIT"]
        others = [node_pid(port) for port in ports[1:]]
        try:
            for pid in others:
                os.kill(pid, signal.SIGSTOP)
            assert first_words("login") == ["UNAVAILABLE"]
        finally:
            for pid in others:
                os.kill(pid, signal.SIGCONT)
        eventually("the throttle works again", lambda: first_words("login") == ["throttled"])
