"""examples/copy_from_redis.py copies from a running Valkey, by the command in the manual."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from harness import COMMAND_SECONDS_MAX, ROOT, claimed_ports
from page import TEXT, URL
from proxy import Store
from redis import Redis
from stores import cli, valkey

BINARY = b"\x00\xff\r\n"


def copy(source: str, target: str) -> subprocess.CompletedProcess[str]:
    (line,) = re.findall(r"(?m)^python3 (.*)$", TEXT)
    words = line.replace("redis://old:6379/0", source).replace(URL, target).split()
    return subprocess.run(
        [sys.executable, *words],
        cwd=ROOT,
        capture_output=True,
        text=True,
        timeout=COMMAND_SECONDS_MAX,
    )


def fill(source: Redis) -> None:
    source.mset({f"page:{number}": number for number in range(100)})
    source.set(BINARY, BINARY, ex=5000)
    source.set("largest", b"x" * 2**20)
    source.hset("ada", mapping={"city": "London", "": BINARY})
    source.expire("ada", 7000)
    source.sadd("fullest", *range(1000))
    source.rpush("list", 1)
    source.zadd("ranks", {"ada": 1})
    source.set("k" * 1025, 1)
    source.set("too large", b"x" * (2**20 + 1))
    source.sadd("too full", *range(1001))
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
        assert first.stdout.endswith("copied 104 keys, skipped 6\n")
        skipped = re.findall(r"(?m)^skipped '(.*)': \w", first.stdout)
        assert set(skipped) == {"list", "ranks", "k" * 1025, "too large", "too full", "fleeting"}
        assert target.hgetall("ada") == {b"city": b"London", b"": BINARY}

        cli("-p", str(port), given="HDEL ada city\nDEL page:7\nSADD page:7 new\n")
        source.delete(*skipped)
        second = copy(url, store.url)
        assert (second.returncode, second.stdout) == (0, "copied 104 keys, skipped 0\n")
        assert set(target.scan_iter()) == set(source.scan_iter())
    assert target.mget(BINARY, "page:8", "largest") == [BINARY, b"8", b"x" * 2**20]
    assert target.hgetall("ada") == {b"": BINARY}
    assert (target.smembers("page:7"), target.scard("fullest")) == ({b"new"}, 1000)
    assert 4000 < target.ttl(BINARY) <= 5000 < target.ttl("ada") <= 7000
    assert target.ttl("fullest") == -1


def test_a_copy_that_fails_says_so() -> None:
    with claimed_ports() as port:
        done = copy(f"redis://127.0.0.1:{port}", f"redis://127.0.0.1:{port + 1}")
    assert (done.returncode, done.stdout) == (2, "")
    assert done.stderr.startswith("The copy is not complete: ")
