"""Equal siblings, and writes with a context that has seen no value."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _many, _values
from driftkv._status import Failure
from driftkv._steps import Answers

TWINS = kv.GetReply(siblings=[kv.Sibling(value=b"6")] * 2, context=b"seen")


@pytest.mark.parametrize(
    "call",
    [
        lambda scope, merge: _values.get(scope, "k", merge),
        lambda scope, merge: _values.update(scope, "k", lambda old: old, merge, None),
        lambda _, merge: _values.single(b"k", kv.ListedKey(values=[b"6", b"6"]).values, merge),
    ],
    ids=["get", "update", "items"],
)
def test_equal_siblings_are_an_error_or_all_go_to_merge(call: Callable[[Any, Any], Any]) -> None:
    script = Script(lambda call: TWINS if call.method == "Get" else kv.PutReply())
    with pytest.raises(driftkv.Siblings, match="merge= to get, items or get_many") as caught:
        script.run(call(script.scope, None))
    assert caught.value.values == [b"6", b"6"]
    assert "LastWriteWins" in str(caught.value)
    assert script.run(call(script.scope, b"+".join)) == b"6+6"


def test_get_many_keeps_equal_siblings_apart() -> None:
    script = Script([Answers([kv.SessionReply(id=0, get=TWINS)], None)])
    with pytest.raises(driftkv.Incomplete) as caught:
        script.run(_many.get_many(script.scope, ["k"], None))
    error = caught.value.errors["k"]
    assert isinstance(error, driftkv.Siblings)
    assert error.values == [b"6", b"6"]
    assert script.run(_many.get_many(script.scope, ["k"], b"+".join)) == {"k": b"6+6"}


def test_a_delete_that_has_seen_nothing_deletes_nothing() -> None:
    script = Script(kv.PutReply())
    script.run(_values.delete(script.scope, "k", b""))
    assert not script.calls


def test_under_a_leader_a_put_that_has_seen_nothing_only_creates() -> None:
    script = Script(kv.GetReply(by=kv.Answerer()), Failure(driftkv.AlreadyExists, ""))
    with pytest.raises(driftkv.Conflict):
        script.run(_values.put(script.scope, "k", "v", None, b""))
    assert script.calls[-1].request.intent == kv.INTENT_CREATE_ONLY


def test_without_a_leader_a_put_that_has_seen_nothing_adds_a_sibling() -> None:
    script = Script(TWINS, kv.PutReply())
    script.run(_values.put(script.scope, "k", "v", None, b""))
    put = script.calls[-1].request
    assert (put.intent, put.context) == (kv.INTENT_WITH_CONTEXT, b"")
