"""examples/copy_from_redis.py copies from a running Valkey, by the command in the manual."""

import math
import re
import subprocess
import sys
from pathlib import Path

import pytest
from harness import COMMAND_SECONDS_MAX, ROOT, claimed_ports
from page import TEXT, URL
from proxy import Store
from redis import Redis
from stores import cli, nodes, valkey

BINARY = b"\x00\xff\r\n"


def copy(source: str, target: str, *flags: str) -> subprocess.CompletedProcess[str]:
    (line,) = re.findall(r"(?m)^python3 (.*)$", TEXT)
    words = line.replace("redis://old:6379/0", source).replace(URL, target).split()
    return subprocess.run(
        [sys.executable, *words, *flags],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS_MAX,
    )


def ordered(redis: Redis) -> dict[bytes, object]:
    """What the lists and sorted sets of this database hold. It may have no other keys."""
    return {
        key: redis.lrange(key, 0, -1)
        if redis.type(key) == b"list"
        else redis.zrange(key, 0, -1, withscores=True)
        for key in redis.scan_iter()
    }


def fill(source: Redis) -> None:
    source.mset({f"page:{number}": number for number in range(100)})
    source.set(BINARY, BINARY, ex=5000)
    source.set("largest", b"x" * 2**20)
    source.hset("ada", mapping={"city": "London", "": BINARY})
    source.expire("ada", 7000)
    source.sadd("fullest", *range(50_000))
    source.xadd("events", {"user": "ada"})
    source.set("k" * 1025, 1)
    source.set("too large", b"x" * (2**20 + 1))
    source.sadd("too full", *range(250_001))
    source.hset("fleeting", "code", "1")
    source.hexpire("fleeting", 5000, "code")


@pytest.mark.parametrize("software", ["the copy"])
def test_a_copy_keeps_expiries_names_what_it_skips_and_can_be_repeated(
    store: Store, tmp_path: Path
) -> None:
    with valkey(tmp_path) as port:
        url = f"redis://127.0.0.1:{port}"
        source, target = Redis.from_url(url), Redis.from_url(store.url)
        fill(source)
        first = copy(url, store.url)
        assert (first.returncode, first.stderr) == (1, "")
        assert first.stdout.endswith("copied 104 keys, skipped 5\n")
        skipped = re.findall(r"(?m)^skipped '(.*)': \w", first.stdout)
        assert set(skipped) == {"events", "k" * 1025, "too large", "too full", "fleeting"}
        assert target.hgetall("ada") == {b"city": b"London", b"": BINARY}

        cli("-p", str(port), given="HDEL ada city\nDEL page:7\nSADD page:7 new\n")
        source.delete(*skipped)
        second = copy(url, store.url)
        assert (second.returncode, second.stdout) == (0, "copied 104 keys, skipped 0\n")
        assert set(target.scan_iter()) == set(source.scan_iter())
    assert target.mget(BINARY, "page:8", "largest") == [BINARY, b"8", b"x" * 2**20]
    assert target.hgetall("ada") == {b"": BINARY}
    assert (target.smembers("page:7"), target.scard("fullest")) == ({b"new"}, 50_000)
    assert 4000 < target.ttl(BINARY) <= 5000 < target.ttl("ada") <= 7000
    assert target.ttl("fullest") == -1


def test_lists_and_sorted_sets_keep_their_order_and_their_exact_scores(tmp_path: Path) -> None:
    scores = [-math.inf, -1e-7, 0, 5e-324, 0.1, 3.0000000000000004, 1e17, 1e21, math.inf]
    with valkey(tmp_path) as port, nodes(tmp_path, {0: []}) as ports:
        urls = [f"redis://127.0.0.1:{it}" for it in (port, ports[0])]
        source, target = map(Redis.from_url, urls)
        source.rpush("jobs", "b", "a", "b", "", BINARY)
        source.zadd("ranks", {b"at %r" % it: it for it in scores} | {BINARY: 0.1, b"": 0.1})
        source.rpush("longest", *(b"%2000d" % at for at in range(2000)))
        source.zadd("fullest", {str(at): at / 7 for at in range(1000)})
        source.expire("jobs", 5000)
        source.expire("ranks", 7000)
        assert copy(*urls).stdout == "copied 4 keys, skipped 0\n"
        assert ordered(target) == ordered(source)
        assert 4000 < target.ttl("jobs") <= 5000 < target.ttl("ranks") <= 7000

        changes = "LPOP jobs\nPERSIST jobs\nZPOPMAX ranks\nDEL fullest\nRPUSH fullest 1\n"
        cli("-p", str(port), given=changes)
        assert copy(*urls).stdout == "copied 4 keys, skipped 0\n"
        assert ordered(target) == ordered(source)
        assert target.ttl("jobs") == -1


def test_a_list_or_a_sorted_set_that_has_outgrown_a_limit_keeps_its_last_copy(
    tmp_path: Path,
) -> None:
    with valkey(tmp_path) as port, nodes(tmp_path, {0: []}) as ports:
        urls = [f"redis://127.0.0.1:{it}" for it in (port, ports[0])]
        source, target = map(Redis.from_url, urls)
        for key in "long", "heavy":
            source.rpush(f"{key} list", "a")
            source.zadd(f"{key} ranks", {"a": 1})
        assert copy(*urls).returncode == 0
        before = ordered(target)
        source.rpush("long list", *range(1000))
        source.zadd("long ranks", {str(at): at for at in range(1000)})
        source.rpush("heavy list", b"x" * (2**20 + 1))
        source.zadd("heavy ranks", {b"x" * (2**20 + 1): 1})
        # With the flag, only the cluster knows that a key is too heavy.
        for flags in [], [f"--value-bytes-max={2**21}"]:
            done = copy(*urls, "--names-max=1000", *flags)
            assert (done.returncode, done.stderr) == (1, "")
            assert done.stdout.endswith("copied 0 keys, skipped 4\n")
            assert ordered(target) == before


def test_a_copy_that_fails_says_so() -> None:
    with claimed_ports() as port:
        done = copy(f"redis://127.0.0.1:{port}", f"redis://127.0.0.1:{port + 1}")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith("The copy is not complete: ")
