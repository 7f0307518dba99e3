"""What a page in Markdown has: headings, links and code blocks."""

import re
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from lab import ROOT

LINK = re.compile(r"\[(?:[^\[\]]|\[[^\]]*\])*\]\(([^)\s]+)\)")
SPAN = re.compile(r"`(gwnode [^`]+)`")
NOTE = re.compile(r"<!-- (on|fails|input|not run|not applied|run)(?:: (.*?))? -->")
FILE_NAME = re.compile(r"(?://|#) (/\S+|\S+\.json5)\n")
STEP_BOUNDARY = re.compile(r"#|\d+\. ")


@dataclass
class Block:
    line: int
    language: str
    # The comments above the block, such as {"on": "gw2"}. CONTRIBUTING.md explains them.
    notes: dict[str, str]
    text: str = ""
    output: str | None = None

    @property
    def file(self) -> str | None:
        """The file that a comment in the first line names."""
        match = FILE_NAME.match(self.text)
        return match[1] if match and self.language not in ("sh", "console") else None

    @property
    def is_step(self) -> bool:
        return (self.language == "sh" or self.file is not None) and "not run" not in self.notes


@dataclass
class Page:
    path: Path
    anchors: set[str] = field(default_factory=set)
    links: list[tuple[int, str]] = field(default_factory=list)
    blocks: list[Block] = field(default_factory=list)
    # Commands that are named in a sentence or a table.
    mentions: list[tuple[int, str]] = field(default_factory=list)

    @property
    def steps(self) -> list[Block]:
        return [block for block in self.blocks if block.is_step]


def manual() -> list[Path]:
    return sorted(path for path in ROOT.glob("docs/**/*.md") if path.parent.name != "internals")


def read(path: Path) -> Page:
    page = Page(path)
    notes: dict[str, str] = {}
    previous: Block | None = None
    lines = enumerate(path.read_text().splitlines(), 1)
    for number, line in lines:
        text = line.strip()
        if text.startswith("```"):
            block = Block(number, text[3:], notes, read_code(lines))
            if previous and block.language == "text" and not block.file and "not run" not in notes:
                previous.output = block.text
            page.blocks.append(block)
            previous, notes = block, {}
        elif NOTE.match(text):
            notes.update(NOTE.findall(text))
            if "run" in notes:
                page.blocks.append(Block(number, "sh", notes, notes["run"]))
                notes = {}
        else:
            if STEP_BOUNDARY.match(text):
                previous = None
            if text.startswith("#"):
                page.anchors.add(anchor(text.lstrip("#").strip()))
            page.links += [(number, target) for target in LINK.findall(line)]
            page.mentions += [(number, command) for command in SPAN.findall(line)]
    return page


def read_code(lines: Iterator[tuple[int, str]]) -> str:
    """Consumes the lines up to and including the closing fence."""
    code = ""
    for _, line in lines:
        if line.strip() == "```":
            break
        code += f"{line}\n"
    return textwrap.dedent(code)


def anchor(heading: str) -> str:
    """As GitHub makes it."""
    text = re.sub(r"[`*]|\]\([^)]*\)|\[", "", heading).lower()
    return re.sub(r"[^\w\- ]", "", text).replace(" ", "-")


def broken_links(pages: dict[Path, Page]) -> list[str]:
    problems = []
    for page in pages.values():
        for line, link in page.links:
            if "://" in link or link.startswith("mailto:"):
                continue
            name, _, wanted = link.partition("#")
            target = (page.path.parent / name).resolve() if name else page.path
            if not target.exists():
                problems.append(f"{page.path}:{line}: {link}: there is no such file")
            elif wanted and target.suffix == ".md" and wanted not in (pages.get(target) or read(target)).anchors:
                problems.append(f"{page.path}:{line}: {link}: there is no such heading")
    return problems
