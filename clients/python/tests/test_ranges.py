"""Ranges of names, against a node that applies them and against one that returns the whole map."""

from __future__ import annotations

from typing import Any

import pytest
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv._ranges import Range, entries_of, members_of

WHOLE = kv.MapReply(
    entries=[
        kv.Entry(name=b"", count=1),
        kv.Entry(name=b"a", value=b"x"),
        kv.Entry(name=b"a", count=2),
        kv.Entry(name=b"a\xff", count=3),
        kv.Entry(name=b"b", count=4),
        kv.Entry(name=b"\xff", count=5),
    ]
)


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, [[1, b"x", 2, 3, 4, 5]]),
        ({"limit": 2}, [[1, b"x", 2], [3, 4], [5]]),
        ({"limit": 2, "reverse": True}, [[5, 4], [3, b"x", 2], [1]]),
        ({"start": "a", "end": "b", "limit": 2}, [[b"x", 2, 3]]),
        ({"prefix": b"a\xff"}, [[3]]),
        ({"prefix": b"\xff"}, [[5]]),
        ({"prefix": "a", "start": "a0", "end": "z"}, [[3]]),
        ({"start": "b", "end": "a"}, [[]]),
    ],
)
def test_a_whole_map_is_cut_into_pages(given: dict[str, Any], expected: object) -> None:
    script, names, pages = Script(WHOLE), Range(**given), []
    while names.has_more:
        page = script.run(names.next_page(script.scope, b"k", entries_of))
        pages.append([entry.value for entry in page.items])
    assert pages == expected


def test_the_range_is_sent_and_the_token_of_the_node_is_kept() -> None:
    script = Script(kv.MapReply(entries=[kv.Entry(name=b"a2", value=b"")], next=b"a2"))
    names = Range(prefix="a", reverse=True, limit=1, page_token=b"a3")
    page = script.run(names.next_page(script.scope, b"k", members_of))
    assert page == driftkv.Page(["a2"], b"a2")
    sent = script.calls[0].request
    assert (getattr(sent, "from"), sent.to, sent.reverse, sent.limit) == (b"a", b"a3", True, 1)


def test_a_limit_of_zero_is_refused() -> None:
    with pytest.raises(driftkv.InvalidArgument, match="limit is 0"):
        Range(limit=0)
