"""Listing maps, emptying a bucket, expiries, and the health check."""

from __future__ import annotations

import copy
import dataclasses
from datetime import datetime, timezone

import pytest
from script import Script

import driftkv
from driftkv import _health, _many, _maps, _values
from driftkv import _kv as kv
from driftkv._link import HealthReply
from driftkv._status import Failure
from driftkv._steps import Answers

PAGE = kv.ListReply(keys=[kv.ListedKey(key=b"k"), kv.ListedKey(key=b"k", is_map=True)])
DONE = [kv.SessionReply(id=0, put=kv.PutReply()), kv.SessionReply(id=1, map=kv.MapReply())]


def test_a_listing_of_maps_leaves_out_the_values() -> None:
    script = Script(PAGE)
    page = script.run(_values.Listing(script.scope, "", kinds="maps").next_page())
    assert [listed.is_map for listed in page] == [True]
    assert script.calls[0].request.with_maps


def test_clear_removes_the_value_and_the_map_of_a_key() -> None:
    script = Script(PAGE, [Answers(DONE, None)])
    assert script.run(_many.clear(script.scope, "")) == 2
    value, of_map = script.calls[1].requests["a:1"]
    assert (value.delete.key, value.delete.intent) == (b"k", kv.INTENT_OVERWRITE_ALL)
    assert (of_map.update.key, of_map.update.clear) == (b"k", True)


def test_a_clear_that_fails_halfway_says_that_the_bucket_has_changed() -> None:
    denied = kv.SessionReply(id=1, error=kv.Error(code=kv.ERROR_CODE_PERMISSION_DENIED))
    script = Script(PAGE, [Answers([DONE[0], denied], None)])
    with pytest.raises(driftkv.PermissionDenied) as caught:
        script.run(_many.clear(script.scope, ""))
    assert caught.value.maybe_applied


def test_a_field_and_a_counter_of_one_name_have_their_own_expiries() -> None:
    entries = [kv.Entry(name=b"n", value=b""), kv.Entry(name=b"n", count=3, expires_at_ms=1000)]
    script, then = Script(kv.MapReply(entries=entries)), datetime.fromtimestamp(1, timezone.utc)
    content = script.run(_maps.get(script.scope, b"k"))
    assert (content.fields_expire_at, content.counts_expire_at) == ({"n": None}, {"n": then})
    assert content == driftkv.MapContent({"n": b""}, {"n": 3})
    assert script.run(_maps.add(script.scope, b"k", "n", 1, None)) == (3, then)


def test_the_expiries_of_a_map_are_no_fields_of_its_dataclass() -> None:
    script = Script(kv.MapReply(entries=[kv.Entry(name=b"n", count=3, expires_at_ms=1000)]))
    content = script.run(_maps.get(script.scope, b"k"))
    assert dataclasses.asdict(content) == {"fields": {}, "counts": {"n": 3}}
    assert copy.deepcopy(content).counts_expire_at["n"] is not None


def test_a_ping_looks_for_a_node_that_serves_and_needs_no_ring() -> None:
    script = Script(HealthReply(value=2), HealthReply(value=1), Failure(driftkv.Unsupported, ""))
    script.run(_health.ping(script.scope))
    asked = [(call.method, call.address) for call in script.calls[:3]]
    assert asked == [("Check", "a:1"), ("Check", "b:1"), ("GetRing", "b:1")]


def test_a_ping_fails_without_valid_credentials() -> None:
    script = Script(HealthReply(value=1), Failure(driftkv.Unauthenticated, ""))
    with pytest.raises(driftkv.Unauthenticated):
        script.run(_health.ping(script.scope))
