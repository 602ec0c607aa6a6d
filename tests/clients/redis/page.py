"""Reads the allowances and the settings in docs/redis.md, so that the tests use exactly those."""

import re

from harness import ROOT

TEXT = (ROOT / "docs/redis.md").read_text()
URL = "redis://demo:6379/0"

ALLOWANCES: dict[str, list[str]] = {
    software: re.findall(r"\w+", allow)
    for software, allow in re.findall(r"(?m)^\| (.+) \| .+ \| `\[(.*)\]` \|$", TEXT)
}


def settings(name: str, url: str) -> str:
    """The block of Python that sets this name, for the database at this URL."""
    (block,) = (code for code in re.findall(r"(?s)```python\n(.*?)```", TEXT) if name in code)
    assert URL in block
    return str(block).replace(URL, url)


def timeouts() -> dict[str, list[str]]:
    """The pieces of code that the section on time-outs gives for each client."""
    section = TEXT.split("\n## Time-outs\n")[1].split("\n## ")[0]
    rows = re.findall(r"(?m)^\| (\S+) [\d.]+ \| (.+) \|$", section)
    blocks = re.findall(r"(?s)\n### (\S+)\n.*?```\w+\n(.*?)```", section)
    in_table = {client: re.findall(r"`(.+?)`", cell) for client, cell in rows}
    return in_table | {client: [code] for client, code in blocks}
