"""Judges the replies of commands that choose members by chance, and so cannot equal Valkey's.

A reply must have the shape and the length of Valkey's. It must have only members of the key, each
with its own value or score, and none twice unless the count is negative.
"""

from resp import Command, Connection, Reply

# These commands return all that the other one can choose from.
LISTINGS = {
    b"SPOP": ["SMEMBERS"],
    b"SRANDMEMBER": ["SMEMBERS"],
    b"HRANDFIELD": ["HGETALL"],
    b"ZRANDMEMBER": ["ZRANGE", "0", "-1", "WITHSCORES"],
}
Members = dict[bytes, bytes]
"""The value or the score of each member. In a set, it is empty."""


def is_by_chance(words: Command, expected: Reply) -> bool:
    return words[0].upper() in LISTINGS and bool(texts(expected))


def texts(reply: Reply) -> list[bytes]:
    if reply.mark in ["$", ","]:
        return [reply.text]
    return [text for item in reply.items for text in texts(item)]


def shape(reply: Reply) -> object:
    return reply.mark, [shape(item) for item in reply.items]


def members_before(valkey: Connection, words: Command, expected: Reply) -> Members:
    """What the key had when Valkey gave this reply. Nothing else may have changed it since."""
    name, *options = LISTINGS[words[0].upper()]
    found = texts(valkey.call(name, words[1], *options))
    if name == "SMEMBERS":
        return dict.fromkeys(found + texts(expected), b"")
    return dict(zip(found[::2], found[1::2], strict=True))


def is_possible(words: Command, expected: Reply, got: Reply, members: Members) -> bool:
    if shape(got) != shape(expected):
        return False
    has_values, may_repeat = len(words) == 4, len(words) > 2 and words[2].startswith(b"-")
    names = texts(got)[:: 2 if has_values else 1]
    if has_values and texts(got)[1::2] != [members.get(name) for name in names]:
        return False
    return set(names) <= set(members) and (may_repeat or len(set(names)) == len(names))


def follow(valkey: Connection, words: Command, expected: Reply, got: Reply) -> None:
    """Leaves Valkey as if it had popped what the other server has popped."""
    if words[0].upper() == b"SPOP" and set(texts(expected)) != set(texts(got)):
        # Order: a set that became empty would lose its expiry.
        valkey.call("SADD", words[1], *texts(expected))
        valkey.call("SREM", words[1], *texts(got))
