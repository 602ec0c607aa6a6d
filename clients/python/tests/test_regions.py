"""Writes that wait for other regions. `tests/clients/run regions` has real ones."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _many, _maps, _values
from driftkv._arguments import Settings
from driftkv._cluster import Scope
from driftkv._status import Failure, silence
from driftkv._steps import Answers, Call, Sessions, Steps

LATE = Failure(driftkv.DeadlineExceeded, "us has not confirmed the write", maybe_applied=True)
REPLIES = {
    "Get": kv.GetReply(siblings=[kv.Sibling(value=b"old")], context=b"context"),
    "List": kv.ListReply(keys=[kv.ListedKey(key=b"k"), kv.ListedKey(key=b"k", is_map=True)]),
    "Put": kv.PutReply(),
    "Delete": kv.PutReply(),
    "Update": kv.MapReply(),
}
WRITES: dict[str, Callable[[Scope], Steps[Any]]] = {
    "put": lambda scope: _values.put(scope, "k", "v", None, None),
    "create": lambda scope: _values.create(scope, "k", "v", None),
    "delete": lambda scope: _values.delete(scope, "k", None),
    "update": lambda scope: _values.update(scope, "k", lambda _: "new", None, None),
    "update to nothing": lambda scope: _values.update(scope, "k", lambda _: None, None, None),
    "add": lambda scope: _maps.add(scope, b"k", "n", 1, None),
    "clear a map": lambda scope: _maps.clear(scope, b"k"),
    "put_many": lambda scope: _many.put_many(scope, {"k": "v"}, None),
    "delete_many": lambda scope: _many.delete_many(scope, ["k"]),
    "clear a bucket": lambda scope: _many.clear(scope, ""),
}


@pytest.mark.parametrize("name", WRITES)
def test_every_write_names_the_regions(name: str) -> None:
    writes = []

    def answer(effect: Call | Sessions) -> object:
        if isinstance(effect, Call):
            if effect.method not in ("Get", "List"):
                writes.append(effect.request)
            return REPLIES[effect.method]
        (messages,) = effect.requests.values()
        writes.extend(getattr(it, it.WhichOneof("request") or "") for it in messages)
        return [Answers([kv.SessionReply(id=it.id, put=kv.PutReply()) for it in messages], None)]

    script = Script(answer)
    script.run(WRITES[name](script.scope.using({"wait_for": ["us", "asia"]})))
    assert {tuple(write.wait_for) for write in writes} == {("us", "asia")}


def test_a_call_keeps_or_replaces_the_regions_of_its_handle() -> None:
    handle = Settings().updated({"wait_for": iter(["us", "asia"])})
    assert handle.updated({"wait_for": None}).wait_for == ("us", "asia")
    assert handle.updated({"wait_for": "eu"}).wait_for == ("eu",)
    assert handle.updated({"wait_for": ()}).wait_for == ()


def test_a_retry_waits_for_the_regions_again_and_the_last_error_is_the_nodes() -> None:
    script = Script(LATE, silence("b:1"))
    with pytest.raises(driftkv.DeadlineExceeded, match="us has not confirmed") as caught:
        script.run(WRITES["put"](script.scope.using({"wait_for": "us"})))
    assert caught.value.maybe_applied
    retry = script.calls[1].request
    assert (retry.is_retry, retry.wait_for) == (True, ["us"])


@pytest.mark.parametrize(
    ("wait_for", "failure", "next_address"),
    [(["us"], LATE, "a:1"), (["us"], silence("a:1"), "b:1"), ([], LATE, "b:1")],
)
def test_a_node_is_not_avoided_because_another_region_is_late(
    wait_for: list[str], failure: Failure, next_address: str
) -> None:
    script = Script(failure, kv.PutReply())
    script.run(WRITES["put"](script.scope.using({"wait_for": wait_for})))
    script.run(WRITES["put"](script.scope))
    assert [call.address for call in script.calls] == ["a:1", "b:1", next_address]
