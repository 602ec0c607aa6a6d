"""A pop that waits at one node wakes as in Valkey, however a client of another node fills the key.

The random sequences cannot show this, because they wait for each reply.
"""

from collections.abc import Iterator
from contextlib import closing

import pytest
from harness import eventually
from lua import RELAY
from resp import Command, Connection, Reply, command
from stores import ALL_ALLOWANCES, nodes, valkey

LIST_POPS = [
    "BLPOP key 0",
    "BRPOP other key 50",
    "BLMPOP 0 2 key other RIGHT COUNT 2",
    "BLMOVE key key LEFT RIGHT 0",
    "BRPOPLPUSH key key 0",
]
SORTED_POPS = ["BZPOPMIN key 0", "BZPOPMAX other key 50", "BZMPOP 0 2 key other MAX COUNT 2"]
# FILL gives the key three members, and NOISE another one.
WAKERS = [
    "FILL key",
    "MULTI; NOISE key; FILL key; EXEC",
    "EVAL RELAY 1 key FILL key",
    "FILL spare; RENAME spare key",
    "MULTI; NOISE key; DEL key; EXEC; FILL key",
    "SET key text; DEL key; FILL key",
]
LIST_WORDS = {"FILL": "LPUSH {} a b c", "NOISE": "RPUSH {} noise"}
SORTED_WORDS = {"FILL": "ZADD {} 0.1 a 2 b inf c", "NOISE": "ZADD {} -1 noise"}
Ports = tuple[int, list[int]]


@pytest.fixture(scope="module", params=["Leaderless", "Leader"])
def servers(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Ports]:
    folder = tmp_path_factory.mktemp("blocking")
    with valkey(folder) as port, nodes(folder, {0: ALL_ALLOWANCES}, mode=request.param) as ports:
        yield port, ports


def spelt_out(waker: str, meanings: dict[str, str]) -> Iterator[Command]:
    for line in waker.split(";"):
        *words, last = line.split()
        if words and words[-1] in meanings:
            words[-1:] = meanings[words[-1]].format(last).split()
        else:
            words.append(last)
        yield command(*(RELAY if word == "RELAY" else word for word in words))


def wake(waiter_port: int, waker_port: int, protocol: int, pop: str, waker: str) -> list[Reply]:
    """Returns the reply to the pop, and what the key has afterwards."""
    with closing(Connection(waiter_port)) as waiter, closing(Connection(waker_port)) as other:
        other.call("DEL", "key")
        waiter.call("HELLO", protocol)
        look = "LRANGE key 0 -1" if pop in LIST_POPS else "ZRANGE key 0 -1 WITHSCORES"
        waiter.send([command(*pop.split()), command(*look.split())])
        with closing(Connection(waiter_port)) as neighbour:
            eventually(
                "the pop waits",
                lambda: b"blocked_clients:1\r" in neighbour.call("INFO", "clients").text,
            )
        for words in spelt_out(waker, LIST_WORDS if pop in LIST_POPS else SORTED_WORDS):
            assert other.call(*words).mark != "-", words
        return [waiter.receive(), waiter.receive()]


@pytest.mark.parametrize("waker", WAKERS)
def test_a_pop_that_waits_gets_the_reply_of_valkey(waker: str, servers: Ports) -> None:
    reference, ports = servers
    for at, pop in enumerate(LIST_POPS + SORTED_POPS):
        for protocol in 2, 3:
            expected = wake(reference, reference, protocol, pop, waker)
            got = wake(ports[at % 3], ports[(at + protocol - 1) % 3], protocol, pop, waker)
            assert list(map(str, got)) == list(map(str, expected)), pop
