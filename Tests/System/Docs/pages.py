"""What a page in Markdown has: headings, links and commands."""

import re
from dataclasses import dataclass, field
from pathlib import Path

LINK = re.compile(r"\[(?:[^\[\]]|\[[^\]]*\])*\]\(([^)\s]+)\)")
SPAN = re.compile(r"`(gwnode [^`]+)`")


@dataclass
class Block:
    """The commands that a reader pastes at a time."""

    heading: str
    line: int
    commands: list[str] = field(default_factory=list)


@dataclass
class Page:
    path: Path
    anchors: set[str] = field(default_factory=set)
    links: list[tuple[int, str]] = field(default_factory=list)
    blocks: list[Block] = field(default_factory=list)
    """Commands that are named in a sentence or a table."""
    mentions: list[tuple[int, str]] = field(default_factory=list)
    """Of configuration, with their lines."""
    examples: dict[int, str] = field(default_factory=dict)


def read(path: Path) -> Page:
    page = Page(path)
    heading, language, start = "", None, 0
    for number, line in enumerate(path.read_text().splitlines(), 1):
        text = line.strip()
        if text.startswith("```"):
            language = None if language is not None else text[3:]
            start = number
            if language == "sh":
                page.blocks.append(Block(heading, number))
        elif language == "sh":
            add_command(page.blocks[-1].commands, text)
        elif language == "json5":
            page.examples[start] = page.examples.get(start, "") + line + "\n"
        elif language is None:
            if text.startswith("#"):
                heading = text.lstrip("#").strip()
                page.anchors.add(anchor(heading))
            page.links += [(number, target) for target in LINK.findall(line)]
            page.mentions += [(number, command) for command in SPAN.findall(line)]
    return page


def add_command(commands: list[str], line: str) -> None:
    if commands and commands[-1].endswith("\\"):
        commands[-1] = commands[-1][:-1] + line
    elif line and not line.startswith("#"):
        commands.append(re.sub(r"\s+# .*", "", line))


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
