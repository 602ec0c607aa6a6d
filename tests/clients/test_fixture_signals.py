"""Ends the manual's tests in Go and Rust with a signal while their node runs.

Not here: pytest, for which test_fixture_python.py does the same.
"""

import os
import signal
import subprocess
from pathlib import Path

import pytest
from harness import environment, eventually, processes_with
from manual import blocks_of
from projects import Programs

# The address goes to a file, and the fixture's pipe stays open. So the test waits for the signal.
WITHHOLDING = '#!/bin/sh\nexec driftkv "$@" 3>&1 >address\n'


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGKILL], ids=lambda ending: ending.name)
@pytest.mark.parametrize("language", ["go", "rust"], ids=lambda language: f"in_{language}")
def test_nothing_stays_behind_when_a_test_gets_a_signal(
    language: str, ending: int, programs: Programs, tmp_path: Path
) -> None:
    program, address, temporary = tmp_path / "withholding", tmp_path / "address", tmp_path / "tmp"
    program.write_text(WITHHOLDING)
    program.chmod(0o755)
    address.touch()
    temporary.mkdir()
    mark = f"TMPDIR={temporary}"
    with subprocess.Popen(
        programs(language)[blocks_of(language, "testing")[0].name],
        cwd=tmp_path,
        env=environment(DRIFTKV_PROGRAM=str(program), TMPDIR=str(temporary)),
        stdin=subprocess.DEVNULL,
        start_new_session=True,
        # A job in the background inherits that SIGINT is ignored.
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
    ) as test:
        try:
            eventually("the node serves", lambda: address.read_text() != "")
            assert any("driftkv-node" in words for words in processes_with(mark))
            if ending == signal.SIGINT:
                # Ctrl-C reaches the whole process group.
                os.killpg(test.pid, ending)
            else:
                test.send_signal(ending)
            eventually("all processes have ended", lambda: not processes_with(mark))
            assert test.wait() == -ending
        finally:
            test.kill()
    assert list(temporary.iterdir()) == []
