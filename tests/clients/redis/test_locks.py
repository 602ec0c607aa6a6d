"""The locks of redis-py and of redislock guard a counter that threads read and then write."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from harness import PATIENCE_SECONDS, run
from proxy import Store
from redis import Redis
from redis.exceptions import LockNotOwnedError

THREADS, ROUNDS = 6, 10


@pytest.mark.parametrize("software", ["redis-py's locks"])
def test_a_lock_of_redis_py_has_one_holder(store: Store) -> None:
    def count(_: int) -> None:
        for _ in range(ROUNDS):
            with client.lock("lock", timeout=PATIENCE_SECONDS, blocking_timeout=PATIENCE_SECONDS):
                client.set("counter", int(client.get("counter") or 0) + 1)

    with Redis.from_url(store.url) as client, ThreadPoolExecutor(THREADS) as threads:
        list(threads.map(count, range(THREADS)))
        assert client.get("counter") == b"%d" % (THREADS * ROUNDS)


@pytest.mark.parametrize("software", ["redis-py's locks"])
def test_an_expired_lock_passes_to_the_next_holder_alone(store: Store) -> None:
    first, second, third = (Redis.from_url(store.url) for _ in range(3))
    old, new = first.lock("brief", timeout=0.2), second.lock("brief", timeout=PATIENCE_SECONDS)
    assert old.acquire(blocking=False)
    assert new.acquire(blocking_timeout=PATIENCE_SECONDS)
    with pytest.raises(LockNotOwnedError):
        old.release()
    assert not third.lock("brief").acquire(blocking=False)
    new.extend(3600)
    assert third.ttl("brief") > PATIENCE_SECONDS


@pytest.mark.parametrize("software", ["redislock"])
def test_a_lock_of_redislock_has_one_holder(store: Store) -> None:
    words = ["go", "run", "-buildvcs=false", ".", store.url, str(THREADS), str(ROUNDS)]
    assert run(words, Path(__file__).parent / "redislock").splitlines() == [
        f"counter: {THREADS * ROUNDS}",
        "a second holder is refused: true",
        "a refresh extends it: true",
        "a second release is refused: true",
    ]
