"""What the client refuses before any I/O, and how it follows its credentials."""

from __future__ import annotations

import ssl
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from script import Script

import driftkv
from driftkv import _kv as kv
from driftkv import _values
from driftkv._arguments import decode, encode, ttl_ms
from driftkv._credentials import Credentials
from driftkv._status import Failure


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    for name, text in {"ca.crt": "first", "token": "one\n", "host": "::1", "port": "7400"}.items():
        (tmp_path / name).write_text(text)
    return tmp_path


@pytest.fixture
def _any_ca(monkeypatch: pytest.MonkeyPatch) -> None:
    """The shared scenarios have real certificates. Here any text passes for one."""
    monkeypatch.setattr(ssl, "SSLContext", Mock())


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (lambda bucket: bucket.get(1), TypeError),
        (lambda bucket: bucket.put("k", None), TypeError),
        (lambda bucket: bucket.get("k", timout=1), TypeError),
        (lambda bucket: bucket.get_many("key"), TypeError),
        (lambda bucket: bucket.map("k").change(remove="name"), TypeError),
        (lambda bucket: bucket.counter("k").add(1.5), TypeError),
        (lambda bucket: bucket.counter("k").add(2**63), driftkv.InvalidArgument),
        (lambda bucket: bucket.get("\ud800"), driftkv.InvalidArgument),
        (lambda bucket: bucket.get("k", r=0), driftkv.InvalidArgument),
        (lambda bucket: bucket.get("k", timeout=0), driftkv.InvalidArgument),
        (lambda bucket: bucket.get("k", read_mode="strong"), driftkv.InvalidArgument),
        (lambda bucket: bucket.get("k", traceparent="a\nb"), driftkv.InvalidArgument),
        (lambda bucket: bucket.delete("k", wait_for=True), TypeError),
        (lambda bucket: bucket.delete("k", wait_for=b"us"), TypeError),
        (lambda bucket: bucket.delete("k", wait_for=["us", None]), TypeError),
        (lambda bucket: bucket.delete("k", wait_for=""), driftkv.InvalidArgument),
        (lambda bucket: bucket.delete("k", wait_for=["\ud800"]), driftkv.InvalidArgument),
        (lambda bucket: bucket.put("k", "v", ttl=timedelta(0)), driftkv.InvalidArgument),
        (lambda bucket: bucket.put("k", "v", ttl=float("nan")), driftkv.InvalidArgument),
        (lambda bucket: bucket.put("k", "v", ttl=timedelta.max), driftkv.InvalidArgument),
    ],
)
def test_bad_arguments_never_leave(call: Callable[[Any], object], error: type[Exception]) -> None:
    # A request that left would fail with `Closed`.
    client = driftkv.connect("127.0.0.1:1")
    client.close()
    with pytest.raises(error):
        call(client.bucket())


@pytest.mark.parametrize("address", [None, "", "host", "host:0", "::1:7400", "https://a:1", "a:1,"])
def test_a_bad_address_is_refused(address: str | None) -> None:
    with pytest.raises(driftkv.InvalidArgument):
        driftkv.connect(address)


def test_a_time_to_live_is_rounded_up() -> None:
    given = (timedelta(microseconds=1), 1e-9, 4.03, timedelta(hours=1), driftkv.FOREVER, None)
    assert [ttl_ms(ttl) for ttl in given] == [1, 1, 4030, 3_600_000, 0, None]


def test_a_key_that_is_no_text_survives_a_listing() -> None:
    assert encode("a key", decode(b"\xff\xc3\xa4")) == b"\xff\xc3\xa4"


def test_bad_credentials_name_their_file(folder: Path) -> None:
    with pytest.raises(driftkv.InvalidArgument, match=r"ca\.crt has no whole certificate"):
        driftkv.connect(credentials=folder)
    (folder / "token").write_text("se cret")
    with pytest.raises(driftkv.InvalidArgument, match="token does not hold a token"):
        driftkv.connect(credentials=folder)
    (folder / "token").unlink()
    with pytest.raises(driftkv.InvalidArgument, match=r"there is no .*token"):
        driftkv.connect(credentials=folder)


@pytest.mark.usefixtures("_any_ca")
def test_credentials_follow_their_folder_and_outlast_damage(folder: Path) -> None:
    credentials = Credentials(folder, 0)
    assert credentials.address() == "[::1]:7400"
    (folder / "token").write_text("two")
    (folder / "ca.crt").write_text("second")
    assert credentials.identity(0.5).token == "one"
    assert (credentials.identity(1).token, credentials.identity(1).ca) == ("two", b"second")
    (folder / "token").write_text("")
    assert credentials.identity(2).token == "two"
    assert "two" not in repr(credentials.identity(2))


@pytest.mark.usefixtures("_any_ca")
def test_a_refused_token_is_retried_only_if_the_folder_has_another(folder: Path) -> None:
    refusal = Failure(driftkv.Unauthenticated, "")
    script = Script(refusal, kv.GetReply(), refusal)
    script.scope.cluster.credentials = Credentials(folder, 0)
    (folder / "token").write_text("two")
    assert script.run(_values.get(script.scope, "k", None)) is None
    with pytest.raises(driftkv.Unauthenticated):
        script.run(_values.get(script.scope, "k", None))
    tokens = [dict(call.metadata)["authorization"] for call in script.calls]
    assert tokens == ["Bearer one", "Bearer two", "Bearer two"]


def test_a_bucket_needs_a_name_but_has_a_default() -> None:
    with driftkv.connect("127.0.0.1:1") as client:
        with pytest.raises(driftkv.InvalidArgument, match="name of the bucket is empty"):
            client.bucket("")
        assert client.bucket().name == client.bucket("default").name == "default"
