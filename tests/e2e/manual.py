#!/usr/bin/env python3
"""Follows the manual's pages on Kubernetes, and validates every complete manifest of the manual.

`tests/e2e/run --manual` starts it on a fresh test cluster that has the image and the CSI driver,
but no operator. DRIFTKV_BIN names the folder of `kubectl-driftkv`. The pages also need jq.
With `--kind`, it follows only the tutorial and opens its dashboard, after a fresh `make kind`.

| Block | What happens to it |
|---|---|
| any with `apiVersion:`, in README.md or docs/ | The API server checks it in a dry run. |
| `yaml` that begins with `# NAME.yaml` | It is saved under that name, for the commands below it. |
| `console` | Each `$ command` runs on a terminal, and must print what follows it. |

Indented lines right after a command continue it. In an output, … stands for anything. Blanks, line
breaks and what VARYING lists are not compared. A command must succeed, unless the page shows an
error of the plugin. One that only reads is repeated until it matches. Blocks of `sh` do not run.
"""

import contextlib
import os
import pty
import re
import subprocess
import sys
import tempfile
import textwrap
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.request import ProxyHandler, build_opener

ROOT = Path(__file__).resolve().parents[2]
COMMAND_SECONDS_MAX = 600
REPEAT_SECONDS_MAX = 300
IS_ON_KIND = sys.argv[1:] == ["--kind"]

# Order: `install` makes the cluster that most pages use, and `operator` also needs the tutorial's.
PAGES = [
    "install",
    "kubectl",
    "troubleshooting",
    "kvbackup",
    "s3",
    "tutorial",
    "operator",
    "templates",
    "scaling",
    "production",
]

# What a page takes for granted, and the removal of clusters that no later page needs.
BEFORE = {
    "install": """
        kubectl annotate storageclass standard storageclass.kubernetes.io/is-default-class-
        kubectl create -f tests/e2e/fixtures/manual-classes.yaml""",
    "tutorial": """
        version=$(sed -n 's/^appVersion: "\\(.*\\)"/\\1/p' charts/driftkv/Chart.yaml)
        packaging/kind/install "$KUBECONFIG" driftkv:$version""",
    "templates": "kubectl -n default delete kvcluster demo",
    "production": "kubectl -n db delete kvcluster demo",
}

VARYING = {
    "CONTEXT": r"\bAQAA[\w-]+…?",
    "DATE": r"\b\d{4}-\d\d-\d\d\b|\b\d{8}-\d{4}\b",
    "DURATION": r"\b\d+(ms|s|m|h)( ?\d+[sm])?\b",
    "ID": r"\b[0-9a-f]{16,32}\b",
    "LAYOUT": r"\b\d+(?= +(QuorumServing|Asleep|Paused) )",
    "MACHINE": r"\b(node|zone-)\d\b",
    "REPLICAS": r"(?<=on disk at )\d.*|(?<=answered by )\d.*",
}

FENCE = re.compile(r"(?ms)^( *)```(\w*)[^\n]*\n(.*?)^\1```$")
HERE_DOCUMENT = re.compile(r"(?ms)<< ?['\"]?(\w+)[^\n]*\n(.*?)^\1$")
COMMAND = re.compile(r"(?m)^\$ (.*(?:\n {4}.*)*)\n")
SIBLINGS = re.compile(r"(?m)(^   \d  .*\n)+")
READS = re.compile(r"kubectl (driftkv )?(-\S+ \S+ )*(get|events|status)\b")


class Mismatch(Exception):
    """Kubernetes did not do what the manual says."""


@dataclass(frozen=True)
class Block:
    place: str
    kind: str
    text: str


@dataclass(frozen=True)
class Outcome:
    code: int
    printed: str

    def matches(self, shown: str) -> bool:
        if (self.code != 0) != shown.startswith("driftkv: "):
            return False
        parts = (re.escape(part.strip()) for part in comparable(shown).split("…"))
        return re.fullmatch(".*".join(parts), comparable(self.printed)) is not None


def main() -> None:
    programs = Path(os.environ.get("DRIFTKV_BIN", ROOT / "target/debug")).resolve()
    os.environ.update(PATH=f"{programs}:{os.environ['PATH']}", NO_COLOR="1", TERM="dumb")
    if run("kubectl get csidriver csi.e2e.driftkv.io").code != 0:
        sys.exit("manual: this is not the test cluster. Run `tests/e2e/run --manual`.")
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        for name in ["charts", "crds", "examples", "packaging", "tests"]:
            Path(name).symlink_to(ROOT / name)
        try:
            manifest_count = validate_manifests()
            transcript_count = sum(follow(page) for page in PAGES)
        except Mismatch as mismatch:
            print(run("kubectl get kvclusters,pods --all-namespaces").printed, flush=True)
            sys.exit(f"manual: FAILED: {mismatch}")
    print(f"manual: {manifest_count} manifests and {transcript_count} transcripts are right")


def main_on_kind() -> None:
    if Path(os.environ.get("KUBECONFIG", "")).resolve() != ROOT / ".kind/kubeconfig":
        sys.exit("manual: run `make kind` and `. .kind/env` first.")
    os.environ.update(NO_COLOR="1", TERM="dumb")
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        try:
            open_dashboard()
            follow("tutorial")
        except Mismatch as mismatch:
            sys.exit(f"manual: FAILED: {mismatch}")


def open_dashboard() -> None:
    """Fetches the page from the address that the plugin prints."""
    words = ["timeout", "60", "kubectl", "driftkv", "dashboard"]
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as child:
        try:
            assert child.stdout
            url = child.stdout.readline().decode().removeprefix("dashboard: ").strip()
            build_opener(ProxyHandler({})).open(url, timeout=30).close()
        except (OSError, ValueError) as error:
            raise Mismatch(f"the dashboard does not open: {error}") from error
        finally:
            child.terminate()


def validate_manifests() -> int:
    """Returns their number. It removes its CRDs again, because the chart must own them."""
    require("the CRDs", "kubectl create -f crds/")
    check("the CRDs", "kubectl get kvclusters,kvbackups", "No resources found …")
    pages = [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
    found = [manifest for page in pages for manifest in manifests(page)]
    for manifest in found:
        # The namespace that a manifest names does not exist here.
        Path("manifest").write_text(
            re.sub(r"\bnamespace: [\w-]+", "namespace: default", manifest.text)
        )
        require(manifest.place, "kubectl create --dry-run=server --validate=strict -f manifest")
    require("the CRDs", "kubectl delete -f crds/")
    return len(found)


def follow(page: str) -> int:
    """Does what the page says, and returns the number of its transcripts."""
    began, count = time.monotonic(), 0
    if not IS_ON_KIND:
        require(f"before docs/{page}.md", BEFORE.get(page, ""))
    for block in blocks(ROOT / f"docs/{page}.md"):
        # The machines have the image already, under a name without a registry.
        text = block.text.replace("REGISTRY/", "")
        if block.kind == "yaml" and (name := re.match(r"# ([\w-]+\.yaml)\n", text)):
            Path(name[1]).write_text(text)
        elif block.kind == "console":
            before, *steps = COMMAND.split(text)
            if before or not steps:
                raise Mismatch(f"{block.place}: a transcript must begin with a command")
            for command, shown in zip(steps[::2], steps[1::2], strict=True):
                check(block.place, command, shown)
            count += 1
    if count == 0:
        raise Mismatch(f"docs/{page}.md has no transcript")
    print(f"docs/{page}.md: {count} ok in {time.monotonic() - began:.0f} s", flush=True)
    return count


def check(place: str, command: str, shown: str) -> None:
    deadline = time.monotonic() + REPEAT_SECONDS_MAX
    while not (outcome := run(command)).matches(shown):
        if not READS.match(command) or time.monotonic() > deadline:
            raise Mismatch(
                f"{place}\n$ {command}\nThe page shows:\n{shown}\n"
                f"It ended with {outcome.code}, and printed:\n{outcome.printed}"
            )
        time.sleep(1)


def require(place: str, command: str) -> None:
    if (outcome := run(command)).code != 0:
        raise Mismatch(f"{place}\n$ {command}\n{outcome.printed}")


def run(command: str) -> Outcome:
    """Runs a command on a terminal, because the plugin prints less into a pipe."""
    ours, theirs = pty.openpty()
    words = ["timeout", str(COMMAND_SECONDS_MAX), "bash", "-e", "-o", "pipefail", "-c", command]
    printed = b""
    # Docker gives the plugin a terminal only if the input is one too.
    given = theirs if IS_ON_KIND else subprocess.DEVNULL
    with subprocess.Popen(words, stdin=given, stdout=theirs, stderr=theirs) as child:
        os.close(theirs)
        try:
            # Linux reports the end of a terminal's output as an error.
            with contextlib.suppress(OSError):
                while chunk := os.read(ours, 65536):
                    printed += chunk
            child.wait()
        finally:
            child.terminate()
            os.close(ours)
    return Outcome(child.returncode, printed.decode(errors="replace").replace("\r\n", "\n"))


def blocks(page: Path) -> Iterator[Block]:
    text = page.read_text()
    for fence in FENCE.finditer(text):
        line = text.count("\n", 0, fence.start()) + 1
        yield Block(f"{page.relative_to(ROOT)}:{line}", fence[2], textwrap.dedent(fence[3]))


def manifests(page: Path) -> Iterator[Block]:
    """The complete manifests of a page, also those that a command reads from a here-document."""
    for block in blocks(page):
        for text in [found[2] for found in HERE_DOCUMENT.finditer(block.text)] or [block.text]:
            if re.search(r"(?m)^apiVersion:", text):
                yield Block(block.place, "yaml", text)


def comparable(output: str) -> str:
    output = SIBLINGS.sub(in_order, output)
    for name, pattern in VARYING.items():
        output = re.sub(pattern, name, output)
    return " ".join(output.split())


def in_order(siblings: re.Match[str]) -> str:
    """Sorts numbered siblings by value, because their order follows the nodes' random ids."""
    return "".join(sorted(re.findall(r"\d  (.*\n)", siblings[0])))


if __name__ == "__main__":
    if IS_ON_KIND:
        main_on_kind()
    else:
        main()
