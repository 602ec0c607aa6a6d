"""The nodes that all tests of real software share. Each software has a database of its own."""

from collections.abc import Iterator

import pytest
from page import ALLOWANCES
from proxy import Store, spreading
from regions import Regions, two_regions
from stores import nodes, refusals

# Django's own tests need a URL without a number, so its cache is first and gets database 0.
NAMES = ["Django's cache", "valkey-cli", "the copy", "refused", *ALLOWANCES]
DATABASES = {name: ALLOWANCES.get(name, []) for name in NAMES}


@pytest.fixture(scope="session")
def ports(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[int]]:
    with nodes(tmp_path_factory.mktemp("cluster"), dict(enumerate(DATABASES.values()))) as ports:
        yield ports


@pytest.fixture
def store(software: str, ports: list[int]) -> Iterator[Store]:
    """The database of the test's parameter `software`, with the allowances in the manual."""
    number = list(DATABASES).index(software)
    with spreading(ports) as proxy:
        yield Store(proxy, number)
    assert set(proxy.connections) == set(ports)
    # Libraries hide refusals, so a test could pass in spite of them.
    assert (refusals(ports, number) > 0) == (software == "refused")


@pytest.fixture(scope="session")
def regions(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Regions]:
    with two_regions(tmp_path_factory.mktemp("regions")) as regions:
        yield regions
