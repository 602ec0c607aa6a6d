"""Runs every example of the manual on a new cluster, and compares what it prints.

The programs use clients that were installed from their packages. manual.py says what an example is.
"""

from pathlib import Path

import pytest
from harness import CLOSED, OPEN, ROOT, cluster, environment, run
from manual import LANGUAGES, Block, blocks_of, commands, matches, parse
from projects import Programs

SEPARATOR = "\x1e"


def examples(*kinds: str) -> list[object]:
    blocks = [block for kind in kinds for block in blocks_of(kind)]
    return [pytest.param(block, id=f"in_{block.kind}-{block.name}") for block in blocks]


@pytest.mark.parametrize("block", examples(*LANGUAGES))
def test_a_program_prints_what_the_manual_shows(
    block: Block, programs: Programs, port: int, tmp_path: Path
) -> None:
    words = programs(block.kind)[block.name]
    with cluster(CLOSED if block.is_closed else OPEN, tmp_path, port):
        assert run(words, tmp_path) == block.at(port).output


@pytest.mark.parametrize("block", examples("console"))
def test_commands_print_what_the_manual_shows(block: Block, port: int, tmp_path: Path) -> None:
    steps = commands(block.at(port).code)
    # One shell runs all commands, because they may share variables.
    ended = f"printf '{SEPARATOR}%s{SEPARATOR}' $?"
    script = "exec 2>&1\n" + "".join(f"{command}\n{ended}\n" for command, _ in steps)
    # In a terminal, curl shows no progress either.
    (tmp_path / ".curlrc").write_text("no-progress-meter\n")
    with cluster(CLOSED if block.is_closed else OPEN, tmp_path, port):
        said = run(["bash", "-c", script], tmp_path, environment(CURL_HOME=str(tmp_path)))
    parts = said.split(SEPARATOR)
    for (command, shown), printed, code in zip(steps, parts[:-1:2], parts[1::2], strict=True):
        assert matches(shown, printed), f"$ {command}\n{printed}\nThe manual shows:\n{shown}"
        assert code == "0" or shown.strip("…\n"), f"$ {command}\nfailed, and the manual hides it"


@pytest.mark.parametrize(("language", "lines_max"), [("python", 15), ("go", 30)])
def test_the_cart_is_short(language: str, lines_max: int) -> None:
    cart = blocks_of(language, language)[0].code
    assert "carts" in cart
    assert len(cart.splitlines()) <= lines_max


def test_the_readme_shows_lines_of_the_checked_cart() -> None:
    shown = (ROOT / "README.md").read_text().split("```python\n")[1].split("```")[0]
    assert set(shown.splitlines()) <= set(blocks_of("python", "python")[0].code.splitlines())


@pytest.mark.parametrize(
    "text",
    [
        "```\nls\n```",
        "```ruby\nputs 1\n```",
        "    indented",
        "```go\n```\nWords.\n```text\n```",
        "```sh\n```\n```text\n```",
    ],
)
def test_a_block_that_nothing_checks_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="nothing checks"):
        parse("page", text)


def test_only_an_ellipsis_stands_for_other_output() -> None:
    assert matches("HTTP/1.1 200 OK\n…\netag: …\n", "HTTP/1.1 200 OK\r\na: b\r\netag: 7\r\n")
    assert not matches("hello\n", "hello\nworld\n")
    assert not matches("a.c…\n", "abc\n")
    assert not matches("", "error\n")
