"""Attempts, pauses and errors of single calls and of many keys."""

from __future__ import annotations

import pickle
from typing import Any

import pytest
from grpc import StatusCode
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _many, _values
from driftkv._status import INTERRUPTED, TRAILER, Failure, from_node, from_status
from driftkv._steps import Answers, Sessions

SILENT = from_status("a:1", StatusCode.DEADLINE_EXCEEDED, "", ())
BROKEN = from_status("a:1", StatusCode.UNAVAILABLE, "Socket closed", ())
DOWN = from_status("a:1", StatusCode.UNAVAILABLE, "failed to connect to all addresses; last", ())
BUSY = Failure(driftkv.Overloaded, "overloaded")


def put(script: Script) -> None:
    script.run(_values.put(script.scope, "k", "v", None, None))


def test_a_write_keeps_its_id_and_says_retry_once_an_outcome_is_unknown() -> None:
    script = Script(BUSY, BROKEN, BUSY, kv.PutReply())
    put(script)
    assert [call.address for call in script.calls] == ["a:1", "a:1", "b:1", "c:1"]
    assert [call.request.is_retry for call in script.calls] == [False, False, True, True]
    (request_id,) = {call.request.request_id for call in script.calls}
    assert len(request_id) == 16


def test_a_silent_node_gets_half_of_the_time_and_is_asked_last_afterwards() -> None:
    script = Script(SILENT, kv.PutReply())
    put(script)
    put(script)
    assert [call.address for call in script.calls] == ["a:1", "b:1", "b:1"]
    assert (script.calls[0].timeout, script.calls[0].request.options.timeout_ms) == (2.5, 2450)


@pytest.mark.parametrize("late", [SILENT, Failure(driftkv.DeadlineExceeded, "")])
def test_a_node_is_not_blamed_for_a_short_timeout(late: Failure) -> None:
    script = Script(late, kv.PutReply())
    script.run(_values.put(script.scope.using({"timeout": 1}), "k", "v", None, None))
    put(script)
    assert [call.address for call in script.calls] == ["a:1", "b:1", "a:1"]


def test_an_attempt_that_the_client_has_interrupted_is_repeated_at_the_same_node() -> None:
    script = Script(INTERRUPTED, INTERRUPTED, kv.PutReply())
    put(script)
    put(script)
    assert [call.address for call in script.calls] == ["a:1"] * 4
    assert script.calls[1].request.is_retry


@pytest.mark.parametrize("details", ["Timeout expired", "Timeout%20expired"])
def test_a_node_whose_server_notices_the_deadline_first_is_silent_too(details: str) -> None:
    script = Script(from_status("a:1", StatusCode.CANCELLED, details, ()), kv.PutReply())
    put(script)
    assert [call.address for call in script.calls] == ["a:1", "b:1"]


def test_pauses_double_up_to_their_cap_and_end_before_the_deadline() -> None:
    script = Script(DOWN)
    with pytest.raises(driftkv.NoAnswer) as caught:
        put(script)
    assert not caught.value.maybe_applied
    assert 4.4 < script.now < 5
    for number, seconds in enumerate(script.pauses):
        longest = min(0.01 * 2**number, 0.5)
        assert longest / 2 <= seconds <= longest


def test_an_error_has_the_last_word_of_a_node_and_maybe_applied_of_all_attempts() -> None:
    script = Script(Failure(driftkv.DiskFull, "disk full"), SILENT)
    with pytest.raises(driftkv.DiskFull, match="may become visible") as caught:
        put(script)
    assert caught.value.maybe_applied
    assert script.now <= 5


def test_a_read_is_never_maybe_applied() -> None:
    script = Script(SILENT)
    with pytest.raises(driftkv.NoAnswer) as caught:
        script.run(_values.get(script.scope, "k", None))
    assert not caught.value.maybe_applied


def test_a_call_that_no_node_knows_ends_when_all_were_asked() -> None:
    script = Script(from_status("a:1", StatusCode.UNIMPLEMENTED, "", ()))
    with pytest.raises(driftkv.Unsupported):
        put(script)
    assert [call.address for call in script.calls] == ["a:1", "a:1", "b:1", "c:1"]


def test_every_code_of_the_contract_has_its_error_and_only_passing_ones_are_retried() -> None:
    retried = set()
    codes: Any = kv.DESCRIPTOR.enum_types_by_name["ErrorCode"]
    for value in list(codes.values)[1:]:
        trailers = [(TRAILER, kv.Error(code=value.number, needed=2, got=1).SerializeToString())]
        failure = from_status("a:1", StatusCode.UNKNOWN, "", trailers)
        assert (f"ERROR_CODE_{failure.kind.code}", failure.needed, failure.got) == (
            value.name,
            2,
            1,
        )
        assert failure.kind.__name__ in driftkv.__all__
        if issubclass(failure.kind, driftkv.Unavailable):
            retried.add(value.number)
    assert retried == {1, 2, 3, 9, 10, 11, 12, 16}


def test_errors_survive_the_way_to_another_process() -> None:
    failed = from_node(kv.Error(code=kv.ERROR_CODE_QUORUM_NOT_REACHED, needed=2)).error(True)
    siblings = driftkv.Siblings(b"k", [b"a", b"b"])
    for error in (failed, siblings, driftkv.Incomplete({"a": None}, {"k": failed})):
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), str(copy)) == (type(error), str(error))
        assert copy.maybe_applied == error.maybe_applied


def answer_all(effect: Sessions) -> list[Answers]:
    return [
        Answers([kv.SessionReply(id=one.id, put=kv.PutReply()) for one in requests], None)
        for requests in effect.requests.values()
    ]


def sent(script: Script) -> list[list[tuple[bytes, bool]]]:
    return [
        [(one.put.key, one.put.is_retry) for group in call.requests.values() for one in group]
        for call in script.calls
    ]


def test_only_the_unanswered_keys_of_a_broken_session_are_sent_again() -> None:
    busy = kv.SessionReply(id=1, error=kv.Error(code=kv.ERROR_CODE_OVERLOADED))
    script = Script([Answers([busy, kv.SessionReply(id=0, put=kv.PutReply())], BROKEN)], answer_all)
    script.run(_many.put_many(script.scope, dict.fromkeys("abc", "v"), None))
    assert sent(script)[1:] == [[(b"b", False), (b"c", True)]]


def test_a_value_that_ends_its_session_fails_alone() -> None:
    script = Script([Answers([], Failure(driftkv.TooLarge, "too large"))], answer_all)
    with pytest.raises(driftkv.Incomplete) as caught:
        script.run(_many.put_many(script.scope, {"large": "v" * 100, "small": "v"}, None))
    assert caught.value.results == {"small": None}
    assert isinstance(caught.value.errors["large"], driftkv.TooLarge)


def test_only_the_last_value_of_a_key_is_put() -> None:
    script = Script(answer_all)
    script.run(_many.put_many(script.scope, [("k", "old"), (b"k", "new")], None))
    assert [one.put.value for one in script.calls[0].requests["a:1"]] == [b"new"]


def test_waves_stop_when_the_cluster_is_unavailable() -> None:
    def down(effect: Sessions) -> list[Answers]:
        return [Answers([], DOWN) for _ in effect.requests]

    script = Script(answer_all, down)
    scope = script.scope.using({"timeout": 0.05})
    with pytest.raises(driftkv.Incomplete, match="1500 of 2500 keys failed") as caught:
        script.run(_many.put_many(scope, {str(at): "v" for at in range(2500)}, None))
    assert not caught.value.maybe_applied
    assert max(int(key) for wave in sent(script) for key, _ in wave) == 1999


def test_a_batch_goes_on_for_as_long_as_keys_succeed() -> None:
    def one_slowly(effect: Sessions) -> list[Answers]:
        script.now += 4
        (requests,) = effect.requests.values()
        return [Answers([kv.SessionReply(id=requests[0].id, put=kv.PutReply())], BROKEN)]

    script = Script(one_slowly)
    script.run(_many.put_many(script.scope, dict.fromkeys("abcde", "v"), None))
    assert len(script.calls) == 5


def test_a_session_that_went_silent_after_a_reply_is_followed_by_another() -> None:
    def goes_silent(_: Sessions) -> list[Answers]:
        script.now += 5
        return [Answers([kv.SessionReply(id=0, put=kv.PutReply())], BROKEN, age=5)]

    script = Script(goes_silent, answer_all)
    script.run(_many.put_many(script.scope, dict.fromkeys("ab", "v"), None))
    assert sent(script)[1:] == [[(b"b", True)]]


def test_refusals_do_not_prolong_a_batch() -> None:
    busy = kv.SessionReply(id=0, error=kv.Error(code=kv.ERROR_CODE_OVERLOADED))
    script = Script([Answers([busy], None)])
    with pytest.raises(driftkv.Incomplete):
        script.run(_many.delete_many(script.scope, ["k"]))
    assert 4.4 < script.now < 5


def test_an_address_that_does_not_know_the_call_may_be_no_client_port() -> None:
    script = Script(from_status("a:1", StatusCode.UNIMPLEMENTED, "", ()), addresses="a:1")
    with pytest.raises(driftkv.Unsupported, match=r"a:1 .* check that it is a client port"):
        put(script)
