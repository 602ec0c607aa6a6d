"""Talks to a program that answers each line of its input with one line of JSON."""

import json
import select
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Protocol

from harness import PATIENCE_SECONDS, environment


class Ask(Protocol):
    def __call__(self, *words: object) -> Any: ...


@contextmanager
def dialogue(words: Sequence[str | Path], folder: Path, **env: str) -> Iterator[Ask]:
    """The program writes its errors to ours, so a test that fails shows them."""
    pipe = subprocess.PIPE
    with subprocess.Popen(
        words, cwd=folder, env=environment(**env), stdin=pipe, stdout=pipe, bufsize=0
    ) as process:

        def ask(*question: object) -> Any:
            assert process.stdin
            assert process.stdout
            process.stdin.write(json.dumps(question).encode() + b"\n")
            is_ready = select.select([process.stdout], [], [], PATIENCE_SECONDS)[0]
            assert is_ready, f"{words} has not answered {question}"
            answer = process.stdout.readline()
            assert answer, f"{words} has ended at {question}"
            return json.loads(answer)

        try:
            yield ask
        finally:
            process.kill()
