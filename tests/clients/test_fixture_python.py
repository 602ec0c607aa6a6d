"""Runs pytest on an application's tests that use the fixtures of the Python client."""

import signal
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from harness import PATIENCE_SECONDS, ROOT, environment, eventually

CLIENT = ROOT / "clients/python"

ISOLATED = """
import pytest

@pytest.mark.parametrize("label", ["ä/ ?" * 100, "a", "A"])
def test_visits(driftkv_bucket, label):
    assert list(driftkv_bucket.keys()) == []
    driftkv_bucket.put("ada", label)
    assert driftkv_bucket.counter("visits").add() == 1
"""
WAITING = """
import pathlib, select, sys

def test_waits(driftkv_bucket):
    driftkv_bucket.put("ada", "here")
    pathlib.Path("waiting").touch()
    # A blocking read would miss a signal that comes just before its system call.
    while not select.select([sys.stdin], [], [], 0.1)[0]:
        pass
"""
CROWDED = """
import os, resource

most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (2048, most))
files = [os.dup(0) for _ in range(1024)]

def test_starts(driftkv_client):
    driftkv_client.ping()
"""
CONFIGURED = """
import pytest

@pytest.fixture(scope="session")
def driftkv_manifest():
    return "cluster.yaml"

def test_expires(driftkv_client):
    driftkv_client.bucket("sessions").put("ada", "here")
    assert driftkv_client.bucket("sessions").siblings("ada").expires_at != [None]
"""
MANIFEST = """
apiVersion: driftkv.io/v1alpha1
kind: KVCluster
metadata: {name: shop}
spec: {replicas: 3, buckets: [{name: sessions, defaultTtl: 1h}]}
"""


@contextmanager
def pytest_on(tests: str, folder: Path, **variables: str) -> Iterator[subprocess.Popen[str]]:
    """pytest finds the plugin by the entry point of pyproject.toml, as after an installation."""
    project = tomllib.loads((CLIENT / "pyproject.toml").read_text())["project"]
    ((name, module),) = project["entry-points"]["pytest11"].items()
    info = folder / "site/driftkv-0.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text("Name: driftkv\nVersion: 0\n")
    (info / "entry_points.txt").write_text(f"[pytest11]\n{name} = {module}\n")
    (folder / "test_shop.py").write_text(tests, encoding="utf-8")
    (folder / "tmp").mkdir()
    paths = {"PYTHONPATH": f"{CLIENT}/src:{info.parent}", "TMPDIR": str(folder / "tmp")}
    with subprocess.Popen(
        [sys.executable, "-m", "pytest", "--capture=no", "-W", "error", "-p", "no:cacheprovider"],
        cwd=folder,
        env=environment(**paths, **variables),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        # A job in the background inherits that SIGINT is ignored.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def report_of(tests: str, folder: Path, **variables: str) -> str:
    with pytest_on(tests, folder, **variables) as process:
        return process.communicate(timeout=2 * PATIENCE_SECONDS)[0]


def processes_of(folder: Path) -> list[str]:
    """All that this run of pytest has started, which have its temporary folder."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            if f"TMPDIR={folder}/tmp".encode() in file.with_name("environ").read_bytes():
                found.append(file.read_text())
    return found


def test_each_test_has_its_own_bucket_and_nothing_stays_behind(tmp_path: Path) -> None:
    report = report_of(ISOLATED, tmp_path, DRIFTKV_ENDPOINTS="127.0.0.1:1")
    assert "3 passed" in report, report
    assert (processes_of(tmp_path), list((tmp_path / "tmp").iterdir())) == ([], [])


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL], ids=lambda ending: ending.name)
def test_nothing_stays_behind_when_pytest_gets_a_signal(ending: int, tmp_path: Path) -> None:
    with pytest_on(WAITING, tmp_path) as process:
        waiting = tmp_path / "waiting"
        eventually("the test waits", lambda: waiting.exists() or process.poll() is not None)
        assert waiting.exists(), process.communicate()[0]
        assert any("--single" in words for words in processes_of(tmp_path))
        process.send_signal(ending)
        eventually("all processes have ended", lambda: not processes_of(tmp_path))
    assert list((tmp_path / "tmp").iterdir()) == []


def test_a_manifest_configures_the_node(tmp_path: Path) -> None:
    (tmp_path / "cluster.yaml").write_text(MANIFEST)
    report = report_of(CONFIGURED, tmp_path)
    assert "1 passed" in report, report


def test_a_process_with_many_open_files_gets_its_node(tmp_path: Path) -> None:
    report = report_of(CROWDED, tmp_path)
    assert "1 passed" in report, report


def test_given_nodes_need_no_program(tmp_path: Path) -> None:
    tests = "def test_address(driftkv_address): assert driftkv_address == '127.0.0.1:1'"
    missing = str(tmp_path / "missing")
    report = report_of(
        tests, tmp_path, DRIFTKV_TEST_ENDPOINTS="127.0.0.1:1", DRIFTKV_PROGRAM=missing
    )
    assert "1 passed" in report, report


@pytest.mark.parametrize(
    ("script", "words"),
    [(None, "cannot be run"), ("echo unexpected argument >&2; exit 2", "unexpected argument")],
    ids=["missing", "old"],
)
def test_a_program_that_starts_no_node_is_explained(
    script: str | None, words: str, tmp_path: Path
) -> None:
    program = tmp_path / "driftkv"
    if script is not None:
        program.write_text(f"#!/bin/sh\n{script}\n")
        program.chmod(0o755)
    report = report_of(WAITING, tmp_path, DRIFTKV_PROGRAM=str(program))
    assert words in report
    assert "release 0.4.0 or later on the PATH" in report
