"""Random sequences of pub/sub get the same replies and messages from three nodes as from Valkey.

Each connection has a node of its own. After each step, all of them are read up to a PING.
REDIS_SEQUENCES=N runs so many in each protocol (default 300), and REDIS_SEED=N is the first seed.
"""

import os
import re
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from itertools import groupby
from pathlib import Path
from random import Random

import pytest
from harness import ROOT, claimed_ports, cluster, started
from manual import Block, commands, matches
from resp import CLOSED, Command, Connection, Reply, command, show
from stores import ALL_ALLOWANCES, cli, nodes, valkey, valkey_programs

COUNT_DEFAULT = 300
FIRST = int(os.environ.get("REDIS_SEED", "0"))
SEEDS = range(FIRST, FIRST + int(os.environ.get("REDIS_SEQUENCES", COUNT_DEFAULT)))
STEP_COUNT = 20
CHANNELS = [b"a", b"b", b"ab", b"a*", b"news.1", b"\x00\xff\r\n", b""]
PATTERNS = [b"*", b"a*", b"?", b"[ab]", b"[^a]*", b"a\\*", b"news.[0-9]", b"*b", b"a", b""]
SUBSCRIPTIONS = ["SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE"]
UNSUBSCRIPTIONS = ["UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE"]
COMMANDS = {
    name.encode()
    for name in [*SUBSCRIPTIONS, *UNSUBSCRIPTIONS, "PUBLISH", "SPUBLISH", "PUBSUB", "RESET"]
}
SCRIPT = "redis.call('PUBLISH', ARGV[1], redis.call('INCR', KEYS[1])) return 1"
FENCE = b"fence"

Servers = tuple[list[int], list[int]]


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    """The ports for three connections to Valkey, and for three to the nodes."""
    folder = tmp_path_factory.mktemp("pubsub")
    with valkey(folder) as port, nodes(folder, {0: ALL_ALLOWANCES}) as ports:
        yield [port] * 3, ports


def single(random: Random, is_in_block: bool = False) -> Command:
    def some(name: str, least: int) -> list[bytes]:
        return random.choices(PATTERNS if name[0] == "P" else CHANNELS, k=random.randint(least, 3))

    channel, payload = random.choice(CHANNELS), random.randbytes(random.choice([0, 3, 3, 9_000]))
    # Valkey refuses SSUBSCRIBE in a block, and driftkv does not.
    join = random.choice(SUBSCRIPTIONS[:2] if is_in_block else SUBSCRIPTIONS)
    leave, count = random.choice(UNSUBSCRIPTIONS), random.choice(["NUMSUB", "shardnumsub"])
    choices = {
        command(join, *some(join, 1)): 5,
        command(leave, *some(leave, int(is_in_block))): 4,
        command("PUBLISH", channel, payload): 6,
        command("SPUBLISH", channel, payload): 2,
        command("PUBSUB", count, *some(count, 0)): 1,
        command("PUBSUB", "NUMPAT"): 1,
        command("PING", *random.sample(CHANNELS, random.randrange(2))): 1,
        command(*random.choice([["INCR", "n"], ["GET", "n"], ["ECHO", "e"]])): 2,
        command(random.choice(sorted(COMMANDS - {b"RESET"}))[:-1]): 0.1,
        command(*random.choice([["PUBLISH", "a"], ["SUBSCRIBE"], ["PUBSUB"], ["RESET", "a"]])): 0.3,
    }
    return random.choices(list(choices), list(choices.values()))[0]


def step(random: Random, protocol: int, only_listens: bool) -> list[Command]:
    """The commands that one connection sends at once."""
    kind = random.random()
    if kind < 0.05:
        return [command("RESET"), command("HELLO", protocol)]
    if kind < 0.08:
        return [command("HELLO", random.choice([2, 3]))]
    if kind < 0.13:
        listing = random.choice(["CHANNELS", "SHARDCHANNELS"])
        return [command("PUBSUB", listing, *random.sample(PATTERNS, random.randrange(2)))]
    if kind < 0.17:
        return [command("EVAL", SCRIPT, 1, "n", random.choice(CHANNELS))]
    if kind < 0.3 and not only_listens:
        block = [single(random, is_in_block=True) for _ in range(random.randint(1, 4))]
        return [
            command("MULTI"),
            *block,
            command(random.choice(["EXEC"] * 5 + ["DISCARD", "RESET"])),
        ]
    return [single(random) for _ in range(random.choice([1, 1, 1, 4]))]


def read_to_fence(connection: Connection) -> tuple[list[Reply], bool]:
    """Returns all that has come, and whether the connection is in the subscribed mode of RESP2."""
    connection.send([command("PING", FENCE)])
    replies: list[Reply] = []
    while FENCE not in [(reply := connection.receive()).text, *(it.text for it in reply.items)]:
        assert reply != CLOSED, replies
        replies.append(reply)
    return replies, reply.mark == "*"


def essence(replies: list[Reply], is_listing: bool) -> list[str]:
    """Leaves out the words of errors, what HELLO says, and the orders of Valkey's hash tables."""

    def kind(reply: Reply) -> bytes:
        return reply.items[0].text if reply.items else b""

    def plain(reply: Reply) -> Reply:
        if reply.mark == "-":
            return Reply("-", b"listens" if b"Can't execute" in reply.text else b"")
        if kind(reply) == b"server":
            return Reply(reply.mark)
        items = map(plain, reply.items)
        return reply._replace(items=tuple(sorted(items) if is_listing else items))

    found = []
    for name, group in groupby(map(plain, replies), key=kind):
        run = list(group)
        if name.endswith(b"unsubscribe") and not is_listing:
            names = sorted(str(it.items[1]) for it in run)
            found += [f"{show(name)} {names} {[it.mark + str(it.items[2]) for it in run]}"]
        elif name == b"pmessage" and not is_listing:
            for _, same in groupby(run, key=lambda it: it.items[2:]):
                found += sorted(map(str, same))
        else:
            found += map(str, run)
    return found


def play(seed: int, protocol: int, servers: Servers, sent: Counter[bytes]) -> None:
    random, story, listens = Random(seed), [], [False] * 3
    with ExitStack() as stack:
        sides = [[stack.enter_context(closing(Connection(it))) for it in side] for side in servers]
        for connection in sides[0] + sides[1]:
            connection.call("HELLO", protocol)
            connection.call("DEL", "n")
        for _ in range(STEP_COUNT):
            actor = random.randrange(3)
            batch = step(random, protocol, listens[actor])
            story += [f"{actor}: {' '.join(map(show, words))}" for words in batch]
            sent.update(words[0] for words in batch)
            is_listing = any(word.endswith(b"CHANNELS") for word in batch[0])
            for side in sides:
                side[actor].send(batch)
            for reader in [actor, (actor + 1) % 3, (actor + 2) % 3]:
                (theirs, listens[reader]), (ours, mode) = (
                    read_to_fence(it[reader]) for it in sides
                )
                expected = (essence(theirs, is_listing), listens[reader])
                assert (essence(ours, is_listing), mode) == expected, "\n".join(
                    [f"connection {reader} differs with REDIS_SEED={seed}:", *story]
                )
                sent[b"replies"] += len(ours)
        # A server notices a closed connection only some time later.
        for connection in sides[0] + sides[1]:
            assert connection.call("RESET") == Reply("+", b"RESET")


@pytest.mark.parametrize("protocol", [2, 3])
def test_random_sequences_get_the_replies_and_messages_of_valkey(
    protocol: int, servers: Servers
) -> None:
    sent: Counter[bytes] = Counter()
    for seed in SEEDS:
        play(seed, protocol, servers, sent)
    print(f"RESP{protocol}: {len(SEEDS)} sequences and {sent[b'replies']} replies and messages.")
    assert len(SEEDS) < COUNT_DEFAULT or set(sent) >= COMMANDS


def test_a_reader_sees_what_the_page_shows(tmp_path: Path) -> None:
    page = (ROOT / "docs/pubsub.md").read_text()
    manifest, *terminals = re.findall(r"(?s)```(?:yaml|console)\n(.*?)```", page)
    with claimed_ports() as port, cluster(manifest, tmp_path, port):
        ((subscribe, received),), others = (
            commands(Block("pubsub", 0, "console", text).at(port).code) for text in terminals
        )
        words = [str(valkey_programs() / "valkey-cli"), *subscribe.split()[1:]]
        with started(words, tmp_path, tmp_path / "received") as subscriber:
            subscriber.await_line(received.splitlines()[0])
            for line, shown in others:
                assert matches(shown, cli("--no-raw", *line.split()[1:]))
            subscriber.await_line(received)
