"""What all tests of one run share: ports, packages, and the built examples."""

from collections.abc import Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path

import pytest
from harness import ROOT, claimed_ports, run
from manual import blocks_of
from projects import Commands, Programs, installed


@pytest.fixture(scope="session")
def port() -> Iterator[int]:
    """The clusters of all examples use this port in turn, because it is compiled into them."""
    with claimed_ports() as base:
        yield base


@pytest.fixture(scope="session")
def packages(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("packages")
    run([ROOT / "packaging/clients", folder], ROOT)
    return folder


@pytest.fixture(scope="session")
def programs(packages: Path, port: int) -> Iterator[Programs]:
    """Installs a client from its package when it is first needed, and builds all its examples."""
    with ExitStack() as stack:

        @cache
        def of(language: str) -> Commands:
            # A build that fails must free the project's lock, or the next test would wait for it.
            with ExitStack() as attempt:
                project = attempt.enter_context(installed(language, "package", packages))
                commands = project.build([block.at(port) for block in blocks_of(language)])
                stack.push(attempt.pop_all())
                return commands

        yield of
