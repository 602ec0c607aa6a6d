"""Sessions and rate limits of unchanged sites, with one process in each of two regions."""

from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest
from commands import command_of
from proxy import Store, spreading
from redis import Redis
from regions import SOFTWARE, Regions
from visits import serving, visit

DJANGO, FLASK = "Django's sessions", "Flask-Session"


class Site(NamedTuple):
    port: int
    database: Redis

    def user(self, cookie: str) -> str:
        page = visit(self.port, "/whoami", cookie)
        assert page.status == 200, page
        return page.text

    def statuses(self, count: int) -> dict[int, int]:
        return Counter(visit(self.port, "/").status for _ in range(count))

    def expiries(self) -> dict[bytes, int]:
        return {key: self.database.pexpiretime(key) for key in self.database.scan_iter()}


@contextmanager
def sites(software: str, regions: Regions, folder: Path, more: str = "") -> Iterator[list[Site]]:
    """The site in eu, and that in us."""
    with ExitStack() as stack:
        both = []
        for region in (regions.eu, regions.us):
            home, proxy = folder / region.name, stack.enter_context(spreading(region.redis_ports))
            home.mkdir()
            url = Store(proxy, SOFTWARE.index(software)).url
            words = command_of(software, url, home, more)
            (port,) = stack.enter_context(serving(words, "Listening at", home, count=1))
            both.append(Site(port, stack.enter_context(Redis.from_url(url))))
        yield both


def test_a_login_and_a_logout_hold_in_the_other_region(regions: Regions, tmp_path: Path) -> None:
    with sites(DJANGO, regions, tmp_path) as (eu, us):
        ada, bob = visit(eu.port, "/login/ada").cookie, visit(us.port, "/login/bob").cookie
        regions.settle()
        assert (us.user(ada), eu.user(bob)) == ("ada", "bob")
        assert visit(us.port, "/logout", ada).status == 200
        regions.settle()
        assert (eu.user(ada), us.user(ada), eu.user(bob)) == ("nobody", "nobody", "bob")


@pytest.mark.parametrize(
    ("software", "setting", "is_renewed", "user_afterwards"),
    [
        pytest.param(DJANGO, "", False, "nobody", id="Django reads"),
        pytest.param("connect-redis", "", True, "nobody", id="connect-redis sends EXPIRE"),
        pytest.param(DJANGO, "SESSION_SAVE_EVERY_REQUEST = True", True, "ada", id="Django saves"),
        pytest.param(FLASK, "", True, "ada", id="Flask saves"),
        pytest.param(
            FLASK, "SESSION_REFRESH_EACH_REQUEST = False", False, "nobody", id="Flask reads"
        ),
    ],
)
def test_a_logout_in_a_cut_ends_the_session_unless_the_other_region_saves_it(
    software: str,
    setting: str,
    is_renewed: bool,
    user_afterwards: str,
    regions: Regions,
    tmp_path: Path,
) -> None:
    with sites(software, regions, tmp_path, setting) as (eu, us):
        cookie = visit(eu.port, "/login/ada").cookie
        with regions.cut():
            assert visit(eu.port, "/logout", cookie).status == 200
            before = us.expiries()
            assert (eu.user(cookie), us.user(cookie)) == ("nobody", "ada")
            assert (us.expiries() != before) == is_renewed
        assert (eu.user(cookie), us.user(cookie)) == (user_afterwards, user_afterwards)


@pytest.mark.parametrize("software", ["Flask-Limiter", "express-rate-limit"])
def test_a_rate_limit_adds_up_across_regions_and_a_cut(
    software: str, regions: Regions, tmp_path: Path
) -> None:
    """The sites allow 50 requests."""
    with sites(software, regions, tmp_path) as (eu, us):
        assert eu.statuses(5) == {200: 5}
        regions.settle()
        assert (us.statuses(5), eu.statuses(5)) == ({200: 5}, {200: 5})
        with regions.cut():
            assert (eu.statuses(12), us.statuses(13)) == ({200: 12}, {200: 13})
        assert us.statuses(11) == {200: 10, 429: 1}
        regions.settle()
        assert eu.statuses(1) == {429: 1}
