"""Copies the strings, hashes, sets, lists and sorted sets of one Redis database to driftkv.

It keeps their expiries, and only reads the source. Each key is replaced, so a repetition does no
harm. That takes one transaction, unless the key has more than 2 MiB. It exits with 1 if it has
skipped keys, and with 2 if it has failed. It needs redis-py.
"""

import argparse
import os
import re
import sys
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import islice
from typing import Literal

from redis import Redis, RedisError, ResponseError

THREADS = 16
BATCH_SIZE = 1000
PART_BYTES = 2 << 20
# A request takes about so much for each word, besides its bytes.
WORD_BYTES = 48

Member = tuple[bytes, ...]
"""The words that add one member, or the value of a string."""


@dataclass
class Content:
    command: str
    members: list[Member]

    def parts(self) -> Iterator[list[bytes]]:
        """The words of each request."""
        words: list[bytes] = []
        size = 0
        for member in self.members:
            more = sum(WORD_BYTES + len(word) for word in member)
            if words and size + more > PART_BYTES:
                yield words
                words, size = [], 0
            words += member
            size += more
        yield words


class Skipped(Exception):
    """driftkv cannot hold this key. The message says why."""


@dataclass
class Copier:
    source: Redis
    target: Redis
    key_bytes_max: int
    value_bytes_max: int
    names_max: int

    def copy(self, key: bytes) -> Literal["copied", "skipped", "gone"]:
        try:
            content, ttl_ms = self.read(key)
            if ttl_ms == -2:
                return "gone"
            self.check(key, content)
            self.write(key, content, ttl_ms)
        except Skipped as why:
            sys.stdout.write(f"skipped {repr(key)[1:]}: {why}\n")
            return "skipped"
        return "copied"

    def read(self, key: bytes) -> tuple[Content, int]:
        """Returns what the key holds and its PTTL, which is -2 if it has gone since the listing."""
        kind = self.source.type(key)
        block = self.source.pipeline()
        match kind:
            case b"none":
                return Content("SET", []), -2
            case b"string":
                block.get(key)
            case b"hash":
                block.hgetall(key)
            case b"set":
                block.smembers(key)
            case b"list":
                block.lrange(key, 0, -1)
            case b"zset":
                block.zrange(key, 0, -1, withscores=True)
            case _:
                raise Skipped(f"driftkv has no {os.fsdecode(kind)}")
        block.pttl(key)
        found, ttl_ms = block.execute()
        match kind:
            case b"string":
                return Content("SET", [(found,)]), ttl_ms
            case b"hash":
                return Content("HSET", list(found.items())), ttl_ms
            case b"zset":
                return Content("ZADD", [(b"%r" % score, name) for name, score in found]), ttl_ms
        return Content("SADD" if kind == b"set" else "RPUSH", [(it,) for it in found]), ttl_ms

    def check(self, key: bytes, content: Content) -> None:
        members = content.members
        if not 1 <= len(key) <= self.key_bytes_max:
            raise Skipped(f"a key must have 1 to {self.key_bytes_max} bytes (--key-bytes-max)")
        if len(members) > self.names_max:
            raise Skipped(f"it has more than {self.names_max} fields or members (--names-max)")
        if any(len(word) > self.value_bytes_max for member in members for word in member):
            raise Skipped(f"a value has more than {self.value_bytes_max} bytes (--value-bytes-max)")
        if content.command == "HSET" and self.has_expiring_fields(key, [it[0] for it in members]):
            raise Skipped("driftkv has no fields that expire by themselves")

    def has_expiring_fields(self, key: bytes, fields: list[bytes]) -> bool:
        try:
            return any(ttl_ms >= 0 for ttl_ms in self.source.hpttl(key, *fields))
        except ResponseError as error:
            # Older servers have neither this command nor such fields.
            if "unknown command" in str(error):
                return False
            raise

    def write(self, key: bytes, content: Content, ttl_ms: int) -> None:
        began = time.monotonic()
        for number, words in enumerate(content.parts()):
            block = self.target.pipeline()
            if number == 0:
                block.delete(key)
            block.execute_command(content.command, key, *words)  # type: ignore[no-untyped-call]
            # If the key has expired meanwhile, this deletes what the part has made of it.
            if ttl_ms >= 0:
                block.pexpire(key, ttl_ms - int(1000 * (time.monotonic() - began)))
            try:
                block.execute()
            except ResponseError as error:
                # driftkv also counts what it stores beside each member, and a leader allows less.
                if not (limit := re.search(r"limits\.(\w+)", str(error))):
                    raise
                if number > 0:
                    self.target.delete(key)
                raise Skipped(f"it holds more than the cluster allows ({limit[1]})") from error


def copy_all(copier: Copier) -> Counter[str]:
    counts: Counter[str] = Counter()
    keys = copier.source.scan_iter(count=BATCH_SIZE)
    with ThreadPoolExecutor(THREADS) as threads:
        while batch := list(islice(keys, BATCH_SIZE)):
            counts.update(threads.map(copier.copy, batch))
    return counts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("source", help="such as redis://old:6379/0")
    parser.add_argument("target", help="such as rediss://USER:TOKEN@demo/0?ssl_ca_certs=ca.crt")
    for flag, default in [("key-bytes", 1024), ("value-bytes", 1 << 20), ("names", 250_000)]:
        about = f"this limit of the cluster (default: {default})"
        parser.add_argument(f"--{flag}-max", type=int, default=default, metavar="N", help=about)
    given = parser.parse_args()
    try:
        source, target = Redis.from_url(given.source), Redis.from_url(given.target)
        limits = given.key_bytes_max, given.value_bytes_max, given.names_max
        counts = copy_all(Copier(source, target, *limits))
    except (RedisError, ValueError) as error:
        print(f"The copy is not complete: {error}\nMend this and run it again.", file=sys.stderr)
        return 2
    print(f"copied {counts['copied']} keys, skipped {counts['skipped']}")
    return 1 if counts["skipped"] else 0


if __name__ == "__main__":
    sys.exit(main())
