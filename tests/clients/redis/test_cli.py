"""valkey-cli on an open cluster, and with the URL of a user on a secured one."""

import re
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from harness import ROOT, USER, claimed_ports, cluster, eventually, started
from manual import Block, commands, matches
from proxy import Store, spreading
from redis import Redis
from redis.exceptions import AuthenticationError, NoPermissionError
from stores import cli, nodes, valkey_programs


@pytest.mark.parametrize("software", ["valkey-cli"])
def test_valkey_cli_writes_reads_and_lists(store: Store) -> None:
    at = ["-u", store.url]
    assert cli(*at, "SET", "greeting", "hello", "EX", "3600") == "OK\n"
    assert cli(*at, "GET", "greeting") == "hello\n"
    assert cli(*at, given="MULTI\nHSET ada city London\nEXEC\n") == "OK\nQUEUED\n1\n"
    assert cli(*at, "-3", "--no-raw", "HGETALL", "ada") == '1# "city" => "London"\n'
    keys = [f"bulk:{number}" for number in range(300)]
    report = cli(*at, "--pipe", given="".join(f"SET {key} 1\r\n" for key in keys))
    assert "errors: 0, replies: 300" in report
    assert sorted(cli(*at, "--scan", "--pattern", "bulk:*").split()) == sorted(keys)
    assert cli(*at, "DBSIZE") == "302\n"
    assert cli(*at, "XADD", "events", "*", "user", "ada").startswith("UNSUPPORTED ")


def test_valkey_cli_finds_the_largest_keys_and_shows_statistics(tmp_path: Path) -> None:
    with nodes(tmp_path, {0: []}) as ports:
        at = ["-p", str(ports[0])]
        cli(*at, given=f"SET short 1\nSET long {'x' * 900}\nHSET ada a 1 b 2\nSADD tags a b c\n")
        cli(*at, given="RPUSH jobs a b c d\nZADD ranks 1 a\n")
        biggest = r"Biggest +\w+ found \W+(\w+)\W+ has (\d+)"
        sizes = dict(re.findall(biggest, cli(*at, "--bigkeys")))
        assert sizes == {"long": "900", "ada": "2", "tags": "3", "jobs": "4", "ranks": "1"}
        assert int(dict(re.findall(biggest, cli(*at, "--memkeys")))["long"]) > 900
        words = ["stdbuf", "-oL", str(valkey_programs() / "valkey-cli"), *at, "--stat", "-i", "0.1"]
        with started(words, tmp_path, tmp_path / "stat.log") as stat:
            line = re.compile(r"(?m)^6 +[\d.]+[BKM] +1 +0 +\d+ \(\+\d+\) +\d+ *$")
            eventually("all columns have figures", lambda: bool(line.search(stat.log.read_text())))


def test_a_reader_of_the_page_on_lists_sees_what_it_shows(tmp_path: Path) -> None:
    page = (ROOT / "docs/collections.md").read_text()
    manifest, *examples = re.findall(r"(?s)```(?:yaml|console)\n(.*?)```", page)
    assert examples
    with claimed_ports() as port, cluster(manifest, tmp_path, port):
        for example in examples:
            for line, shown in commands(Block("collections", 0, "console", example).at(port).code):
                assert matches(shown, cli("--no-raw", *line.split()[1:]))


def test_the_url_of_a_user_works_with_tls_and_gives_only_its_rights(tmp_path: Path) -> None:
    security = {"mode": "Required", "users": [{"name": "shop", "write": ["db0"]}]}
    with nodes(tmp_path, {0: [], 1: []}, security=security) as ports, spreading(ports) as proxy:
        own, ca = (tmp_path / USER / "redis-url").read_text(), str(tmp_path / USER / "ca.crt")
        assert cli("-u", own, "--cacert", ca, "SET", "cart", "bread") == "OK\n"
        parts = urlsplit(own)
        assert (parts.scheme, parts.username) == ("rediss", "shop")
        spread = f"rediss://shop:{parts.password}@{parts.hostname}:{proxy.port}"
        for _ in ports:
            assert Redis.from_url(f"{spread}?ssl_ca_certs={ca}").get("cart") == b"bread"
        with pytest.raises(NoPermissionError):
            Redis.from_url(f"{spread}/1", ssl_ca_certs=ca).get("cart")
        for wrong in spread.replace("@", "x@"), f"rediss://{parts.hostname}:{proxy.port}":
            with pytest.raises(AuthenticationError):
                Redis.from_url(wrong, ssl_ca_certs=ca).get("cart")
