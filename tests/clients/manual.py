"""Reads the examples in the manual's pages for applications.

| Fence | Meaning |
|---|---|
| python, go, rust | a whole program; a `text` block right after it is exactly what it prints |
| console | lines with `$ command`, each followed by its output, in which … stands for anything |
| sh | commands that install a client, which test_install.py follows |
| nginx | the configuration of a proxy, which the suite `http` runs |

Any other block is an error, so that no example goes unchecked.
"""

import re
from dataclasses import dataclass, replace

from harness import ROOT, USER
from markdown_it import MarkdownIt

PAGES = ["application", "http", "python", "go", "rust"]
LANGUAGES = ["python", "go", "rust"]
SECRET = "/run/secrets/shop"


@dataclass(frozen=True)
class Block:
    page: str
    line: int
    kind: str
    code: str
    output: str = ""

    @property
    def name(self) -> str:
        return f"{self.page}_md_{self.line}"

    @property
    def is_closed(self) -> bool:
        return SECRET in self.code

    def at(self, base_port: int) -> "Block":
        """The same example for a cluster on other ports, whose folder is the working directory."""

        def moved(text: str) -> str:
            address = r"\b(localhost|127\.0\.0\.1):74([0-4]\d)\b"
            text = re.sub(address, lambda found: f"{found[1]}:{base_port + int(found[2])}", text)
            return text.replace(SECRET, USER)

        return replace(self, code=moved(self.code), output=moved(self.output))


def parse(page: str, text: str) -> list[Block]:
    blocks: list[Block] = []
    is_after_program = False
    for token in MarkdownIt().parse(text):
        line = token.map[0] + 1 if token.map else 0
        if token.info == "text" and is_after_program:
            blocks[-1] = replace(blocks[-1], output=token.content)
        elif token.info in [*LANGUAGES, "console", "sh", "nginx"]:
            blocks.append(Block(page, line, token.info, token.content))
        elif token.type in ["fence", "code_block"]:
            raise ValueError(f"docs/{page}.md:{line}: nothing checks a block {token.info!r} here")
        is_after_program = token.info in LANGUAGES
    return blocks


def blocks_of(kind: str, *pages: str) -> list[Block]:
    """The blocks of one kind, in these pages or in all."""
    read = (parse(page, (ROOT / f"docs/{page}.md").read_text()) for page in pages or PAGES)
    return [block for blocks in read for block in blocks if block.kind == kind]


def commands(console: str) -> list[tuple[str, str]]:
    """Splits a console block into commands and their outputs. A backslash continues a command."""
    before, *steps = re.split(r"(?m)^\$ ((?:.*\\\n)*.*)\n", console)
    if before or not steps:
        raise ValueError(f"a console block must begin with a command:\n{console}")
    return list(zip(steps[::2], steps[1::2], strict=True))


def matches(shown: str, printed: str) -> bool:
    """Whether a terminal would show this. Blanks at the end of a line cannot be seen there."""

    def visible(text: str) -> str:
        return "\n".join(line.rstrip() for line in text.rstrip().splitlines())

    parts = re.split(r"(?m)^…\n|…", visible(shown))
    return re.fullmatch(".*".join(map(re.escape, parts)), visible(printed), re.DOTALL) is not None
