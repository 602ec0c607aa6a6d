"""Runs every example of the manual on a new cluster, and compares what it prints.

The programs use clients that were installed from their packages. manual.py says what an example is.
"""

import re
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path

import pytest
from harness import CLOSED, OPEN, ROOT, cluster, environment, run, started
from manual import LANGUAGES, Block, blocks_of, commands, matches, parse
from projects import Programs

SEPARATOR = "\x1e"


def examples(*kinds: str, is_test: bool = False) -> list[object]:
    blocks = [block for kind in kinds for block in blocks_of(kind) if block.is_test == is_test]
    assert blocks, f"the manual has no such example in {kinds}"
    return [pytest.param(block, id=f"in_{block.kind}-{block.name}") for block in blocks]


def cluster_for(block: Block, folder: Path, port: int) -> AbstractContextManager[object]:
    return nullcontext() if block.manifest is None else cluster(block.manifest, folder, port)


@pytest.mark.parametrize("block", examples(*LANGUAGES))
def test_a_program_prints_what_the_manual_shows(
    block: Block, programs: Programs, port: int, tmp_path: Path
) -> None:
    words = programs(block.kind)[block.name]
    with cluster_for(block, tmp_path, port):
        assert run(words, tmp_path) == block.at(port).output


@pytest.mark.parametrize("block", examples(*LANGUAGES, is_test=True))
def test_the_tests_of_the_manual_pass(
    block: Block, programs: Programs, port: int, tmp_path: Path
) -> None:
    words = programs(block.kind)[block.name]
    with cluster_for(block, tmp_path, port):
        report = run(words, tmp_path)
    # Go and Rust also succeed if they find no test.
    assert re.search(r"\b[1-9]\d* passed|--- PASS", report), report


@pytest.mark.parametrize("block", examples("docker"))
def test_the_entrypoint_of_the_image_serves_and_is_healthy(
    block: Block, port: int, tmp_path: Path
) -> None:
    """No container runs here. The entrypoint gets the same arguments, on loopback."""
    options, arguments = block.code.split(" IMAGE ")
    assert options == "docker run --rm -p 127.0.0.1:7400:7400"
    assert "--listen 0.0.0.0:7400" in arguments
    assert 'ENTRYPOINT ["/usr/local/bin/driftkv-node"]' in (ROOT / "Dockerfile").read_text()
    page = (ROOT / f"docs/{block.page}.md").read_text()
    (check,) = re.findall(r"`\[CMD, (.*, 127\.0\.0\.1)\]`", page)
    words = ["driftkv-node", *arguments.replace("0.0.0.0:7400", f"127.0.0.1:{port}").split()]
    # The image sets this variable.
    data = str(tmp_path / "volume")
    with started(words, tmp_path, tmp_path / "up.log", DRIFTKV_DATA=data) as container:
        container.await_line(f"127.0.0.1:{port}\n")
        run(f"{check}:{port}".split(", "), tmp_path, environment(DRIFTKV_DATA=data))
    assert container.process.returncode == 0, container.log.read_text()


@pytest.mark.parametrize("block", examples("console"))
def test_commands_print_what_the_manual_shows(block: Block, port: int, tmp_path: Path) -> None:
    steps = commands(block.at(port).code)
    # One shell runs all commands, because they may share variables.
    ended = f"printf '{SEPARATOR}%s{SEPARATOR}' $?"
    script = "exec 2>&1\n" + "".join(f"{command}\n{ended}\n" for command, _ in steps)
    # In a terminal, curl shows no progress either.
    (tmp_path / ".curlrc").write_text("no-progress-meter\n")
    with cluster_for(block, tmp_path, port):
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
        "```go\nfunc TestIt() {}\n```\n```text\n```",
        "```go\n```\n```yaml\nspec: {}\n```",
        "```yaml\nspec: {}\n```\n```go\nfunc TestIt() {}\n```",
    ],
)
def test_a_block_that_nothing_checks_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="nothing checks"):
        parse("page", text)


def test_a_manifest_is_for_the_examples_below_it_that_need_a_cluster() -> None:
    fences = [
        ("python", "print()", OPEN),
        ("yaml", "spec: {}", None),
        ("python", "print()", "spec: {}\n"),
        ("python", "print('/run/secrets/shop')", CLOSED),
        ("python", "def test_it(driftkv_bucket): ...", None),
        ("python", "def test_it(): connect('localhost:7400')", "spec: {}\n"),
    ]
    blocks = parse("page", "".join(f"```{kind}\n{code}\n```\n" for kind, code, _ in fences))
    assert [block.manifest for block in blocks] == [manifest for _, _, manifest in fences]


def test_only_an_ellipsis_stands_for_other_output() -> None:
    assert matches("HTTP/1.1 200 OK\n…\netag: …\n", "HTTP/1.1 200 OK\r\na: b\r\netag: 7\r\n")
    assert not matches("hello\n", "hello\nworld\n")
    assert not matches("a.c…\n", "abc\n")
    assert not matches("", "error\n")
