"""Follows the README and the pages that teach the concepts, as a reader at a terminal would.

All `console` blocks of a page run in order on one cluster. A `yaml` block whose first line is
`# NAME.yaml` is saved under that name. The cluster is that of `cluster.yaml`, or else of `make up`.
A command that only reads is repeated until it prints what the page shows, as repair takes time.
"""

import os
import pty
import re
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest
from harness import OPEN, PATIENCE_SECONDS, ROOT, cluster, environment, run
from manual import Block, commands, matches
from markdown_it import MarkdownIt

GUIDES = ["quorums", "partitions", "values", "deletes", "leader", "redis", "large-keys", "faults"]
READS = re.compile(r"driftkv (\w+ )?(get|status)\b[^|]*|redis-cli .* get .*|curl \S+|.* --dry-run")
# Each cluster places its keys anew, and timing decides which nodes answer first.
VARYING = re.compile(
    r"(?<=on disk at )\d.*|(?<=answered by )\d.*|demo-\d(?=, the leader)|(?<=of term )\d+"
    r"|demo-\d  127\.0\.0\.1:\d+"
)
SIBLINGS = re.compile(r"(?m)^   1  (.*)\n   2  (.*)$")


def fences(page: str, kind: str) -> list[str]:
    tokens = MarkdownIt().parse((ROOT / page).read_text())
    return [token.content for token in tokens if token.info == kind]


def comparable(output: str) -> str:
    """Leaves out what differs from run to run."""
    return SIBLINGS.sub(lambda found: str(sorted(found.groups())), VARYING.sub("VARIES", output))


def run_in_terminal(command: str, folder: Path) -> tuple[int, str]:
    """Returns the exit code and the output. Into a pipe, the commands would print less."""
    screen, terminal = pty.openpty()
    with subprocess.Popen(
        ["bash", "-o", "pipefail", "-c", command],
        cwd=folder,
        env=environment(NO_COLOR="1", TERM="xterm"),
        stdin=subprocess.DEVNULL,
        stdout=terminal,
        stderr=terminal,
    ) as process:
        os.close(terminal)
        printed = b""
        # Linux reports the end of a terminal's output as an error.
        with open(screen, "rb", buffering=0) as reader, suppress(OSError):
            while chunk := reader.read(4096):
                printed += chunk
    return process.returncode, printed.decode().replace("\r\n", "\n")


def follow(command: str, shown: str, folder: Path) -> None:
    deadline = time.monotonic() + (PATIENCE_SECONDS if READS.fullmatch(command) else 0)
    if "redis-cli " in command:
        programs = run([ROOT / "tests/valkey"], ROOT, os.environ).strip()
        command = command.replace("redis-cli", f"'{programs}/valkey-cli'", 1)
    while True:
        code, printed = run_in_terminal(command, folder)
        is_as_shown = matches(comparable(shown), comparable(printed))
        if is_as_shown and (code == 0 or shown.startswith("driftkv: ")):
            return
        assert time.monotonic() < deadline, f"$ {command}\n{printed}\nThe manual shows:\n{shown}"


@pytest.mark.parametrize("page", ["README.md", *(f"docs/{name}.md" for name in GUIDES)])
def test_a_reader_sees_what_the_page_shows(page: str, port: int, tmp_path: Path) -> None:
    manifest = tmp_path / "cluster.yaml"
    manifest.write_text((ROOT / "examples/local.yaml").read_text())
    for text in fences(page, "yaml"):
        name = re.match(r"# (\w+\.yaml)\n", text)
        assert name, f"this block does not begin with the name of its file:\n{text}"
        (tmp_path / name[1]).write_text(text)
    transcript = Block(page, 0, "console", "".join(fences(page, "console"))).at(port)
    with cluster(manifest.read_text(), tmp_path, port):
        for command, shown in commands(transcript.code):
            follow(command, shown, tmp_path)


def test_three_nodes_accept_the_fault_plan_of_the_readme(port: int, tmp_path: Path) -> None:
    (plan,) = re.findall(r"experiment='([^']*)'", (ROOT / "README.md").read_text())
    (tmp_path / "plan.yaml").write_text(plan)
    with cluster(OPEN, tmp_path, port):
        run(["driftkv", "chaos", "apply", "--file=plan.yaml"], tmp_path)
