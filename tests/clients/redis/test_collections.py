"""Software that needs lists, sorted sets or pub/sub, each as its makers ship it.

Each runs on three nodes behind one address, and goes on while they restart one by one.
Sidekiq also meets kills and cuts.
REDIS_JOBS=N gives Sidekiq at least so many jobs, and REDIS_BACKLOG=N lets so many of them wait.
"""

import json
import os
import signal
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count
from pathlib import Path

import pytest
from dialogue import dialogue
from gitea import gitea, webhook
from harness import ROOT, eventually, run, started
from limits import RateLimitItemPerHour, RateLimitItemPerSecond
from limits.storage import RedisStorage
from limits.strategies import MovingWindowRateLimiter
from page import ALLOWANCES
from producers import producing
from redis import Redis
from service import Service, serving_database
from visits import THREADS, serving, visit

HERE = Path(__file__).parent
JOBS = int(os.environ.get("REDIS_JOBS", "10000"))
BACKLOG = int(os.environ.get("REDIS_BACKLOG", "3000"))
CACHED_KEYS = 100_000
BATCH_SIZE = 20
# With this in its URL, redis-py also repeats a command once if a node has closed the connection.
RETRY = "?retry_on_timeout=true"


@pytest.fixture
def service(software: str, tmp_path: Path) -> Iterator[Service]:
    with serving_database(tmp_path, ALLOWANCES[software]) as service:
        yield service


@pytest.mark.parametrize("software", ["Sidekiq"])
def test_sidekiq_runs_each_job_exactly_once(service: Service, tmp_path: Path) -> None:
    app, runs, sent = str(HERE / "apps/sidekiq_jobs.rb"), tmp_path / "runs", 0
    runs.touch()

    def await_backlog(size: int) -> None:
        # A long backlog may need longer than one deadline, so each job renews it.
        while sent - (done := runs.read_text().count("\n")) > size:
            eventually(
                f"over {done} of {sent} jobs ran", lambda: runs.read_text().count("\n") > done
            )

    def enqueue() -> None:
        nonlocal sent
        await_backlog(BACKLOG - BATCH_SIZE)
        ask(sent, sent + BATCH_SIZE)
        sent += BATCH_SIZE

    with ExitStack() as stack:
        ask = stack.enter_context(dialogue(["ruby", app], tmp_path, REDIS_URL=service.url))
        while sent + BATCH_SIZE <= BACKLOG:
            enqueue()
        # The last worker has little to do, so its threads are blocked when their node stops.
        for at, queues in enumerate([["urgent", "default"], ["default", "urgent"], ["mail"]]):
            words = ["sidekiq", f"--require={app}", "--concurrency=5"]
            words += [f"--queue={queue}" for queue in queues]
            log = tmp_path / f"sidekiq-{at}.log"
            stack.enter_context(started(words, tmp_path, log, REDIS_URL=service.url))
        began = time.monotonic()
        while sent < JOBS / 2:
            enqueue()
        service.repeat_through_restarts(enqueue)
        while sent < JOBS:
            enqueue()
        await_backlog(0)
        print(f"Sidekiq ran {sent} jobs in {time.monotonic() - began:.0f} s.")
    assert sorted(map(int, runs.read_text().split())) == list(range(sent))
    with Redis.from_url(service.url) as redis:
        assert redis.exists("queue:default", "queue:urgent", "queue:mail", "schedule", "retry") == 0
        assert redis.get("stat:processed") == b"%d" % sent


@pytest.mark.parametrize("quorum", [2, 1])
def test_sidekiq_runs_each_job_that_was_acknowledged_during_kills_and_cuts(
    quorum: int, tmp_path: Path
) -> None:
    """With quorums of 1, both sides of a cut acknowledge pushes, so their queues must merge."""
    spec = {"allowFaults": True, "readQuorum": quorum, "writeQuorum": quorum}
    with serving_database(tmp_path, ALLOWANCES["Sidekiq"], **spec) as service:
        with producing(service.ports, tmp_path, BACKLOG) as producers:
            for at, alone in enumerate(service.ports):
                with service.cut_off(alone):
                    for port, producer in producers.items():
                        if port == alone and quorum > 1:
                            producer.await_failure()
                        else:
                            producer.await_successes()
                # This node has jobs that the other side has missed, and dies as the cut heals.
                service.restart(service.ports[at - 1], by=signal.SIGKILL)
                for producer in producers.values():
                    producer.await_successes()
        # Order: workers start after the faults, because a pop whose reply is lost takes its job.
        eventually("the nodes have healed", lambda: service.is_healed(service.status()))
        acknowledged = {job for it in producers.values() for job in it.acknowledged}
        runs = run_jobs(acknowledged, service)
    failed = {job for it in producers.values() for job in it.failed}
    assert acknowledged <= set(runs) <= acknowledged | failed
    assert [job for job, times in Counter(runs).items() if times > 1] == []
    print(f"{len(acknowledged)} jobs were acknowledged, {len(failed)} not, and {len(runs)} ran.")


def run_jobs(jobs: set[int], service: Service) -> list[int]:
    """Runs two Sidekiq workers until these jobs have run. Returns the number of each run's job."""
    folder, words = service.folder, ["sidekiq", f"--require={HERE / 'apps/sidekiq_jobs.rb'}"]
    runs, missing, unfinished = folder / "runs", set(jobs), ""
    runs.touch()

    def has_more_run() -> bool:
        nonlocal unfinished
        *lines, unfinished = (unfinished + new_runs.read()).split("\n")
        missing.difference_update(map(int, lines))
        return bool(lines)

    with ExitStack() as stack, runs.open() as new_runs:
        for at in range(2):
            log = folder / f"sidekiq-{at}.log"
            stack.enter_context(started(words, folder, log, REDIS_URL=service.url))
        while missing:
            eventually(f"the last {len(missing)} jobs ran", has_more_run)
    return list(map(int, runs.read_text().split()))


@pytest.mark.parametrize("software", ["Gitea's queues and cache"])
def test_gitea_indexes_each_issue_and_calls_its_webhook_once(
    service: Service, tmp_path: Path
) -> None:
    titles: list[str] = []

    def open_issue() -> None:
        titles.append(f"topic{len(titles):05}x")
        site.call("repos/ada/notes/issues", {"title": titles[-1]})

    def await_index(title: str) -> None:
        def found() -> list[str]:
            return [issue["title"] for issue in site.call(f"repos/ada/notes/issues?q={title}")]

        eventually(f"a search finds {title}", lambda: title in found())

    def open_issues() -> None:
        """Waits for the queues now and then, so that their backlog stays short."""
        open_issue()
        assert visit(site.port, "/ada/notes").status == 200
        if len(titles) > 50:
            await_index(titles[-50])
            eventually("the webhook keeps up", lambda: len(events) > len(titles) - 50)

    # Gitea lists each cached key in this hash, and takes none out when it expires.
    with Redis.from_url(service.url) as redis:
        for first in range(0, CACHED_KEYS, 1000):
            names = [f"last_commit:{number:064x}" for number in range(first, first + 1000)]
            redis.hset("MacaronCache", mapping=dict.fromkeys(names, 0))
    with webhook() as (url, events), gitea(service.url, tmp_path / "gitea.log") as site:
        site.call("user/repos", {"name": "notes", "auto_init": True})
        hook = {"type": "gitea", "active": True, "events": ["issues"]}
        site.call("repos/ada/notes/hooks", hook | {"config": {"url": url, "content_type": "json"}})
        service.repeat_through_restarts(open_issues)
        for title in titles:
            await_index(title)
        eventually("the webhook has all events", lambda: len(events) >= len(titles))
    assert sorted(event["issue"]["title"] for event in events) == titles
    with Redis.from_url(service.url) as redis:
        assert redis.hlen("MacaronCache") > CACHED_KEYS
    print(f"Gitea indexed {len(titles)} issues.")


@pytest.mark.parametrize("software", ["Socket.IO"])
@pytest.mark.parametrize("library", ["ioredis", "node-redis"])
def test_a_broadcast_of_socket_io_reaches_the_users_of_all_servers(
    library: str, service: Service, tmp_path: Path
) -> None:
    node = run([HERE / "express/install"], HERE, os.environ).split(":")[0] + "/node"
    words = [node, str(HERE / "express/broadcast.js"), library, service.url, "PORT"]
    numbers = count()

    def say() -> int:
        """The number tells which server has sent it."""
        number = next(numbers)
        assert visit(ports[number % 3], f"/say/{number}").status == 200
        return number

    def heard() -> list[list[int]]:
        return [json.loads(visit(port, "/heard").text) for port in ports]

    def all_arrive() -> None:
        eventually("all count all", lambda: all(visit(at, "/users").text == "3" for at in ports))
        said = {say() for _ in range(300)}
        eventually("all have heard all", lambda: all(said <= set(it) for it in heard()))

    with serving(words, "Listening at", tmp_path) as ports:
        all_arrive()
        assert set(service.proxy.connections) == set(service.ports)
        # A subscriber misses what is said while it connects again, as with any Redis.
        service.repeat_through_restarts(lambda: (say(), heard()))
        all_arrive()
        for got in heard():
            for server in range(3):
                from_server = [number for number in got if number % 3 == server]
                assert from_server == sorted(set(from_server))
        print(f"Of {next(numbers)} messages, the users have heard {list(map(len, heard()))}.")


@pytest.mark.parametrize("software", ["LangChain's chat history"])
def test_langchain_keeps_each_message_of_a_chat_in_order(service: Service, tmp_path: Path) -> None:
    needs = HERE / "apps/chat_history.txt"
    python = run([ROOT / "tests/clients/venv", needs], ROOT, os.environ).strip() + "/bin/python"
    chats: dict[str, list[str]] = {}
    turns = count()

    def chat() -> None:
        turn = next(turns)
        session, texts = f"chat{turn // 20}", [f"Grüße {turn}", "Go on."]
        chats[session] = [*chats.get(session, []), *texts]
        assert ask(session, *texts) == chats[session]

    words = [python, str(HERE / "apps/chat_history.py"), service.url + RETRY]
    with dialogue(words, tmp_path, LANGSMITH_TRACING="false") as ask:
        service.repeat_through_restarts(chat)
        with Redis.from_url(service.url) as redis:
            assert 0 < redis.ttl("message_store:chat0") <= 3600
        for session, texts in chats.items():
            assert ask(session, "Bye.") == [*texts, "Bye."]
            assert ask(session) == []


@pytest.mark.parametrize("software", ["The moving window of limits"])
def test_a_moving_window_lets_exactly_as_many_pass_as_it_allows(service: Service) -> None:
    limiter = MovingWindowRateLimiter(RedisStorage(service.url + RETRY))
    hourly, brief, users = RateLimitItemPerHour(20), RateLimitItemPerSecond(1, 2), count()

    def rush() -> None:
        user = str(next(users))
        passed = Counter(threads.map(lambda _: limiter.hit(hourly, user), range(30)))
        assert passed == {True: 20, False: 10}
        assert limiter.get_window_stats(hourly, user).remaining == 0

    with ThreadPoolExecutor(THREADS) as threads:
        service.repeat_through_restarts(rush)
    assert not limiter.hit(hourly, "0")
    began = time.time()
    assert limiter.hit(brief)
    eventually("the window has moved on", lambda: limiter.hit(brief))
    assert time.time() - began >= 2


@pytest.mark.parametrize("software", ["Symfony's lock"])
def test_symfonys_lock_has_one_writer_or_several_readers(service: Service, tmp_path: Path) -> None:
    words = ["php", str(HERE / "apps/symfony_lock.php"), "127.0.0.1", str(service.proxy.port)]
    counts: list[int] = []
    (tmp_path / "count").write_text("0")

    def contend() -> None:
        counts.extend(threads.map(lambda ask: ask("increment"), everyone))
        assert [ada("read"), bob("read"), eve("write"), ada("write")] == [True, True, False, False]
        bob("release")
        assert [ada("write"), bob("read"), ada("holds"), bob("holds")] == [True, False, True, False]
        ada("release")

    with ExitStack() as stack, ThreadPoolExecutor(3) as threads:
        ada, bob, eve = everyone = [
            stack.enter_context(dialogue(words, tmp_path)) for _ in range(3)
        ]
        service.repeat_through_restarts(contend)
        assert sorted(counts) == list(range(1, len(counts) + 1))
        assert ada("write")
        ada("shorten")
        eventually("the lock has expired", lambda: bob("write"))
        assert not ada("holds")
