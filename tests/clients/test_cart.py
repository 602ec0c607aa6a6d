"""Uses examples/cart as a browser does, on the secured cluster of its manifest.

Not here: cuts and rollouts, which tests/e2e/tests/e2e/scenarios/shop.rs tries on Kubernetes.
"""

import re
import shutil
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from html import unescape
from pathlib import Path
from urllib.error import HTTPError
from urllib.parse import urlencode, urljoin
from urllib.request import ProxyHandler, build_opener

import pytest
from harness import PATIENCE_SECONDS, ROOT, USER, claimed_ports, cluster, started

SHOP = ROOT / "examples/cart"
MANIFEST = (SHOP / "kubernetes/cluster.yaml").read_text()
BROWSER = build_opener(ProxyHandler({}))


@dataclass
class Page:
    status: int
    url: str
    html: str

    def counts(self) -> dict[str, int]:
        assert self.status == 200, self.html
        found = re.findall(r'<output id="(\w+)">(\d+)<', self.html)
        return {product: int(count) for product, count in found}


def visit(url: str, **form: str) -> Page:
    data = urlencode(form).encode() if form else None
    try:
        with BROWSER.open(url, data, PATIENCE_SECONDS) as answer:
            return Page(answer.status, answer.url, answer.read().decode())
    except HTTPError as error:
        return Page(error.code, url, error.read().decode())


@contextmanager
def shop(folder: Path, port: int, **settings: str) -> Iterator[str]:
    words = [sys.executable, "-m", "gunicorn", f"--bind=127.0.0.1:{port}"]
    settings["PYTHONPATH"] = str(ROOT / "clients/python/src")
    with started(words, SHOP, folder / f"shop-{port}.log", **settings) as server:
        server.await_line("Listening at")
        yield f"http://127.0.0.1:{port}"


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("shop")
    with (
        claimed_ports() as port,
        cluster(MANIFEST, folder, port),
        shop(folder, port + 40, DRIFTKV_CREDENTIALS=str(folder / USER)) as url,
    ):
        yield url


def test_each_visitor_gets_an_empty_cart_with_pictures(url: str) -> None:
    first, second = visit(url), visit(url)
    assert first.url != second.url
    assert first.counts() == {}
    files = re.findall(r'"(/static/[^"]+)"', first.html)
    assert {visit(urljoin(url, file)).status for file in files} == {200}


def test_a_removed_product_stays_away_and_can_be_added_anew(url: str) -> None:
    cart = visit(url).url
    for product in ["apples", "tea", "apples"]:
        page = visit(f"{cart}/add", product=product)
    assert page.counts() == {"apples": 2, "tea": 1}
    assert "€12.20" in page.html
    assert visit(f"{cart}/remove", product="apples").counts() == {"tea": 1}
    assert visit(f"{cart}/add", product="apples").counts() == {"apples": 1, "tea": 1}


def test_clicks_at_the_same_time_all_count(url: str) -> None:
    cart = visit(url).url
    with ThreadPoolExecutor(8) as people:
        pages = people.map(lambda _: visit(f"{cart}/add", product="eggs"), range(40))
        assert {page.status for page in pages} == {200}
    assert visit(cart).counts() == {"eggs": 40}


def test_what_people_type_stays_text(url: str) -> None:
    note = '"><b>ring</b> twice & wait {{ 1 + 1 }} ü'
    page = visit(f"{url}/carts/%22%3E%3Cb%3E/note", note=note)
    assert "<b>" not in page.html
    shown = re.findall(r'<input id="note"[^>]* value="([^"]*)">', page.html)
    assert [unescape(text) for text in shown] == [note]


def test_bad_input_is_refused_and_changes_nothing(url: str) -> None:
    before = visit(url)
    assert visit(f"{before.url}/add", product="note").status == 400
    assert visit(f"{before.url}/remove", other="field").status == 400
    assert visit(f"{before.url}/note", note="x" * 201).status == 400
    assert visit(f"{url}/carts/{'x' * 65}").status == 404
    assert visit(before.url) == before


def test_without_its_cluster_the_shop_stays_up_and_says_so(tmp_path: Path) -> None:
    with (
        claimed_ports() as port,
        shop(
            tmp_path, port + 40, SHOP_ADDRESS=f"127.0.0.1:{port}", SHOP_TIMEOUT_SECONDS="0.2"
        ) as url,
    ):
        page = visit(f"{url}/carts/ada")
        assert page.status == 503
        assert "Nothing was changed" in page.html
        assert visit(f"{url}/healthz").status == 200


def test_a_folder_from_before_a_new_ca_still_works(tmp_path: Path) -> None:
    with claimed_ports() as port, cluster(MANIFEST, tmp_path, port) as up:
        early = shutil.copytree(tmp_path / USER, tmp_path / "early")
        changed = MANIFEST.replace("mode: Required", "mode: Required\n    caGeneration: 2")
        (tmp_path / "cluster.yaml").write_text(changed)
        up.await_line("all nodes use the newest credentials")
        assert (early / "ca.crt").read_text() not in (tmp_path / USER / "ca.crt").read_text()
        with shop(tmp_path, port + 40, DRIFTKV_CREDENTIALS=str(early)) as url:
            assert visit(f"{url}/carts/ada/add", product="tea").counts() == {"tea": 1}
