"""Installs a client into a new project outside the checkout, by the commands of its page.

A page has two `sh` blocks. The one that says URL installs from git, and gets this repository at its
last commit. The other finds the files of `packaging/clients` in its working directory.

A project is made anew each time, but at the same path and with the same caches. So the compilers
translate only what has changed.
"""

import fcntl
import json
import os
import shutil
import sys
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from harness import ROOT, environment, run
from manual import Block, blocks_of

Commands = dict[str, list[str | Path]]
"""The command that runs each program or file of tests, by the name of its block."""
Programs = Callable[[str], Commands]
"""Gives the commands for the examples of a language."""

CACHE = Path(os.environ.get("DRIFTKV_TOOLS", f"/var/tmp/driftkv-tools-{os.getuid()}")).resolve()


class Project:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.env = environment()

    def run(self, *words: str | Path) -> str:
        return run(words, self.folder, self.env)

    def begin(self) -> None:
        """Makes what a programmer has before the manual begins."""
        raise NotImplementedError

    def build(self, blocks: Sequence[Block]) -> Commands:
        raise NotImplementedError

    def write(self, path: str, block: Block) -> Path:
        file = self.folder / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(block.code)
        return file


class Python(Project):
    def begin(self) -> None:
        self.run(sys.executable, "-m", "venv", ".venv")
        self.env["PATH"] = f"{self.folder}/.venv/bin:{self.env['PATH']}"
        self.env["PIP_CONSTRAINT"] = str(ROOT / "clients/python/tools/driver.txt")

    def build(self, blocks: Sequence[Block]) -> Commands:
        python = self.folder / ".venv/bin/python"
        if any(block.is_test for block in blocks):
            versions = ROOT / "tests/clients/requirements.txt"
            self.run(python, "-m", "pip", "install", f"--constraint={versions}", "pytest")
        commands: Commands = {}
        for block in blocks:
            runner = ["-m", "pytest", f"--rootdir={self.folder}"] if block.is_test else []
            commands[block.name] = [python, *runner, self.write(f"{block.name}.py", block)]
        return commands


class Go(Project):
    def begin(self) -> None:
        # Go never fetches a version twice. So these projects have a cache of modules to themselves,
        # from which the client of the last run is removed.
        modules = self.folder.with_name(f"{self.folder.name}-modules")
        for stale in ["driftkv.io", "cache/download/driftkv.io"]:
            shutil.rmtree(modules / stale, ignore_errors=True)
        # Without the paths, both projects share what is compiled.
        flags = "-modcacherw -trimpath -buildvcs=false"
        self.env |= {"GOMODCACHE": str(modules), "GOFLAGS": flags}
        # Its index of modules would still list the packages of that client.
        self.env["GODEBUG"] = "goindex=0"
        # Go would also look for the module at the host in its name, which is not ours.
        proxies = self.run("go", "env", "GOPROXY").strip().split(",")
        self.env["GOPROXY"] = ",".join(proxy for proxy in proxies if proxy != "direct")
        self.run("go", "mod", "init", "example.com/shop")

    def build(self, blocks: Sequence[Block]) -> Commands:
        commands: Commands = {}
        for block in blocks:
            program = self.folder / "bin" / block.name
            if block.is_test:
                package = f"./tests/{block.name}"
                self.write(f"{package}/shop_test.go", block)
                # vet would analyse all dependencies first.
                self.run("go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", program, package)
                commands[block.name] = [program, "-test.v"]
            else:
                self.write(f"cmd/{block.name}/main.go", block)
                commands[block.name] = [program]
        self.run("go", "build", "-ldflags=-s -w", "-o", "bin/", "./cmd/...")
        return commands


class Rust(Project):
    def begin(self) -> None:
        self.target = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "clients"
        self.env |= {"CARGO_TARGET_DIR": str(self.target), "CARGO_INCREMENTAL": "0"}
        self.env["CARGO_PROFILE_DEV_DEBUG"] = "false"
        self.run("cargo", "init", "--vcs=none", "--name=shop")
        # The project gets the compiler and the versions of the crates that the checkout pins.
        for file in ["rust-toolchain.toml", "Cargo.lock"]:
            shutil.copy(ROOT / file, self.folder)
        for archive in self.folder.glob("driftkv-client-*.tar.gz"):
            self.forget_another(archive)

    def forget_another(self, archive: Path) -> None:
        """The files in every archive have the same time, so cargo cannot see that they changed."""
        stamp, checksum = self.target / "archive", str(zlib.crc32(archive.read_bytes()))
        if not stamp.exists() or stamp.read_text() != checksum:
            for fingerprint in self.target.glob("debug/.fingerprint/driftkv-*"):
                shutil.rmtree(fingerprint)
            self.target.mkdir(parents=True, exist_ok=True)
            stamp.write_text(checksum)

    def build(self, blocks: Sequence[Block]) -> Commands:
        (self.folder / "src/main.rs").unlink()
        for block in blocks:
            self.write(f"{'tests' if block.is_test else 'src/bin'}/{block.name}.rs", block)
        # `cargo test` would compile each program once more, to look for tests in it.
        targets = ["--bins", *(f"--test={block.name}" for block in blocks if block.is_test)]
        said = self.run("cargo", "build", "--message-format=json-render-diagnostics", *targets)
        messages = [json.loads(line) for line in said.splitlines()]
        built = {it["target"]["name"]: it["executable"] for it in messages if it.get("executable")}
        # The other project has programs of the same names.
        return {block.name: [shutil.copy(built[block.name], self.folder)] for block in blocks}


@contextmanager
def installed(language: str, source: str, packages: Path) -> Iterator[Project]:
    """A project that has the client from `source`, which is `package` or `git`."""
    scripts = [block.code for block in blocks_of("sh", language)]
    assert sorted("URL" in script for script in scripts) == [False, True], __doc__
    (script,) = (script for script in scripts if ("URL" in script) == (source == "git"))
    folder = CACHE / "projects" / f"{language}-{source}"
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        if source == "package":
            shutil.copytree(packages, folder, dirs_exist_ok=True)
        project = {"python": Python, "go": Go, "rust": Rust}[language](folder)
        project.begin()
        project.run("bash", "-euc", script.replace("URL", ROOT.as_uri()))
        yield project
