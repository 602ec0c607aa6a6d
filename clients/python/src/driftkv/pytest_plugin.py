"""Fixtures that give each test its own bucket on a throwaway node.

pytest loads this module in every run, so it imports the client only when a fixture is used.
The node stops when its standard input ends. So it does not outlive pytest, however that ends.
"""

from __future__ import annotations

import contextlib
import os
import re
import selectors
import subprocess
import tempfile
from collections.abc import Iterator

import pytest

import driftkv

_START_TIMEOUT = 60
_STOP_TIMEOUT = 30
_NAME_LENGTH_MAX = 40
_ADVICE = (
    "Put the programs driftkv and driftkv-node of release 0.4.0 or later on the PATH, or name "
    "driftkv in DRIFTKV_PROGRAM. To use running nodes instead, set DRIFTKV_TEST_ENDPOINTS."
)


@pytest.fixture(scope="session")
def driftkv_manifest() -> str | os.PathLike[str] | None:
    """The path of a manifest with the node's buckets, mode and limits. Override it in conftest."""
    return None


@pytest.fixture(scope="session")
def driftkv_address(driftkv_manifest: str | os.PathLike[str] | None) -> Iterator[str]:
    """The address of a throwaway node, or the nodes in DRIFTKV_TEST_ENDPOINTS."""
    if endpoints := os.environ.get("DRIFTKV_TEST_ENDPOINTS"):
        yield endpoints
    else:
        with _node(driftkv_manifest) as address:
            yield address


@pytest.fixture
def driftkv_client(driftkv_address: str) -> Iterator[driftkv.Client]:
    """A client of that node, which is closed after the test."""
    with driftkv.connect(driftkv_address) as client:
        yield client


@pytest.fixture
def driftkv_bucket(
    driftkv_client: driftkv.Client, request: pytest.FixtureRequest
) -> driftkv.Bucket:
    """An empty bucket that no other test has."""
    name = re.sub(r"[^a-z0-9]+", "-", request.node.name.lower())[:_NAME_LENGTH_MAX].strip("-")
    return driftkv_client.bucket(f"{name}-{os.urandom(6).hex()}")


@contextlib.contextmanager
def _node(manifest: str | os.PathLike[str] | None) -> Iterator[str]:
    words = [os.environ.get("DRIFTKV_PROGRAM") or "driftkv", "up", "--single", "--stop-on-eof"]
    if manifest is not None:
        words += ["-f", os.fspath(manifest)]
    with tempfile.TemporaryFile("a+b") as log, contextlib.ExitStack() as stack:
        try:
            # In its own session, the node survives Ctrl-C until other fixtures have cleaned up.
            process = subprocess.Popen(
                words,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                start_new_session=True,
            )
        except OSError as error:
            problem = f"cannot be run: {error.strerror}"
        else:
            stack.enter_context(process)
            stack.callback(_stop, process)
            address, problem = _await_address(process)
            if address:
                yield address
                return
        stack.close()
        log.seek(0)
        said = log.read().decode(errors="replace")
    pytest.fail(f"`{' '.join(words)}` {problem}. {_ADVICE}\n{said}", pytrace=False)


def _await_address(process: subprocess.Popen[bytes]) -> tuple[str, str]:
    """Returns the address, or else what went wrong."""
    assert process.stdin is not None
    assert process.stdout is not None
    # A child that a test forks would otherwise keep the input open, and the node alive.
    os.register_at_fork(after_in_child=process.stdin.close)
    # Unlike `select`, this also works in a process with more than 1,024 open files.
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ)
        if not selector.select(_START_TIMEOUT):
            return "", f"has started no node within {_START_TIMEOUT} s"
    line = process.stdout.readline().decode(errors="replace").strip()
    if re.fullmatch(r"127\.0\.0\.1:[0-9]+", line):
        return line, ""
    return "", f"has printed {line!r} instead of an address" if line else "has failed"


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(_STOP_TIMEOUT)
    except subprocess.TimeoutExpired:
        process.kill()
