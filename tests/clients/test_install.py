"""Installs each client from git as its page says, and runs the page's first example.

Not here: installing from the packages, which test_manual.py does for all examples.
"""

from pathlib import Path

import pytest
from harness import OPEN, ROOT, cluster, run
from manual import LANGUAGES, blocks_of
from projects import installed


@pytest.mark.parametrize("language", LANGUAGES, ids=lambda language: f"in_{language}")
def test_a_client_from_git_runs_its_first_example(
    language: str, packages: Path, port: int, tmp_path: Path
) -> None:
    first = blocks_of(language, language)[0].at(port)
    with installed(language, "git", packages) as project:
        words = project.build([first])[first.name]
        with cluster(OPEN, tmp_path, port):
            assert run(words, tmp_path) == first.output


def test_the_packages_have_the_version_of_the_programs(packages: Path) -> None:
    version = run([ROOT / "packaging/version"], ROOT).strip()
    assert sorted(file.name for file in packages.iterdir()) == [
        f"driftkv-{version}-py3-none-any.whl",
        f"driftkv-client-{version}.tar.gz",
        f"driftkv-go-{version}.tar.gz",
    ]


def test_every_block_that_installs_is_on_the_page_of_a_client() -> None:
    assert blocks_of("sh") == blocks_of("sh", *LANGUAGES)
