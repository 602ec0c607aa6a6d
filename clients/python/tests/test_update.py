"""What `update` reads and writes, and when it begins again."""

from __future__ import annotations

import time

import pytest
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _values
from driftkv._status import Failure

CONFLICT = Failure(driftkv.Conflict, "conflict")


def read(
    *values: bytes, has_leader: bool = False, expiries: tuple[int, ...] = (0, 0)
) -> kv.GetReply:
    siblings = [kv.Sibling(value=value, expires_at_ms=at) for value, at in zip(values, expiries)]
    return kv.GetReply(siblings=siblings, context=b"seen", by=kv.Answerer() if has_leader else None)


def append(script: Script) -> bytes | None:
    return script.run(_values.update(script.scope, "k", lambda old: (old or b"") + b"!", max, None))


def test_siblings_are_merged_and_replaced_with_their_context() -> None:
    script = Script(read(b"a", b"b"), kv.PutReply())
    assert append(script) == b"b!"
    put = script.calls[1].request
    assert (put.value, put.context, put.intent) == (b"b!", b"seen", kv.INTENT_WITH_CONTEXT)


@pytest.mark.parametrize(
    ("values", "expiries", "ttl_ms"),
    [
        ((b"a", b"b"), (9_000, 6_000), 4_000),
        ((b"a", b"b"), (9_000, 0), 0),
        ((b"a",), (5_000,), 1),
        ((b"a",), (10,), 1),
        ((), (), None),
    ],
)
def test_the_latest_expiry_is_kept(
    monkeypatch: pytest.MonkeyPatch,
    values: tuple[bytes, ...],
    expiries: tuple[int, ...],
    ttl_ms: int | None,
) -> None:
    monkeypatch.setattr(time, "time_ns", lambda: 5_000_000_000)
    script = Script(read(*values, expiries=expiries), kv.PutReply())
    append(script)
    put = script.calls[1].request
    assert (put.ttl_ms if put.HasField("ttl_ms") else None) == ttl_ms


def test_under_a_leader_only_linearizable_reads_count_and_a_lost_race_begins_again() -> None:
    stale, empty, newer = (read(*values, has_leader=True) for values in ([b"x"], [], [b"a"]))
    script = Script(stale, empty, Failure(driftkv.AlreadyExists, ""), newer, kv.PutReply())
    assert append(script) == b"a!"
    _, second, create, third, put = (call.request for call in script.calls)
    assert second.mode == third.mode == kv.READ_MODE_LINEARIZABLE
    assert (create.intent, create.value) == (kv.INTENT_CREATE_ONLY, b"!")
    assert create.request_id != put.request_id


def test_a_change_that_may_have_been_applied_is_never_made_anew() -> None:
    script = Script(read(b"a"), Failure(driftkv.NoAnswer, "", maybe_applied=True), CONFLICT)
    with pytest.raises(driftkv.Conflict) as caught:
        append(script)
    assert caught.value.maybe_applied
    assert [call.method for call in script.calls] == ["Get", "Put", "Put"]


def test_conflicts_end_at_the_deadline() -> None:
    script = Script(lambda call: read(b"a", has_leader=True) if call.method == "Get" else CONFLICT)
    with pytest.raises(driftkv.Conflict):
        append(script)
    assert 4.4 < script.now < 5


def test_nothing_is_written_if_there_was_no_value_and_none_is_wanted() -> None:
    script = Script(read())
    assert script.run(_values.update(script.scope, "k", lambda _: None, None, None)) is None
    assert [call.method for call in script.calls] == ["Get"]


def test_a_change_that_uses_up_the_time_is_not_written() -> None:
    script = Script(read(b"a"))

    def slow(_: object) -> bytes:
        script.now += 6
        return b"late"

    with pytest.raises(driftkv.NoAnswer, match="write was sent, so nothing was written") as caught:
        script.run(_values.update(script.scope, "k", slow, None, None))
    assert not caught.value.maybe_applied
    assert [call.method for call in script.calls] == ["Get"]
