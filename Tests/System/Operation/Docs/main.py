"""Checks the links and examples of README.md and docs/, the pages that messages name, and the references.

`Tests/run docs -- PAGE…` checks only these pages. guides.py runs their commands.
"""

import functools
import re
import subprocess
import sys
from pathlib import Path

import citations
import examples
import pages
import references
from lab import ROOT


@functools.cache
def run_help(binary: Path, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([binary, "help", *words], capture_output=True, text=True, check=False)


def wrong_mentions(binary: Path, page: pages.Page) -> list[str]:
    """Checks that gwnode knows the commands and options that sentences mention."""
    problems = []
    for line, command in page.mentions:
        words = re.split(r"\s+", command)[1:]
        name = [word for word in words if re.fullmatch(r"[a-z][a-z-]*", word)]
        # The first one or two words name the command, and the rest are operands.
        for count in (2, 1):
            helped = run_help(binary, *name[:count])
            if helped.returncode == 0 and name:
                break
        options = [word.partition("=")[0] for word in words if word.startswith("--")]
        if name and (helped.returncode != 0 or any(option not in helped.stdout for option in options)):
            problems.append(f"{page.path}:{line}: gwnode does not know `{command}`")
    return problems


SHOWN = re.compile(r"(```sh\ngwnode help\n```\n\n```text\n)(.*?)(```\n)", re.DOTALL)


REFERENCE = "<!-- All below is written by `Tests/run docs -- --record`. -->\n"
COMMAND = re.compile(r"^  ([a-z-]+(?: [a-z-]+)?)  +[A-Z]", re.MULTILINE)
CONNECTION = re.compile(r"Connection options:\n(?:.+\n)+\n?")


def help_of(binary: Path, command: str = "") -> str:
    helped = run_help(binary, *command.split())
    helped.check_returncode()
    return helped.stdout


def reference(binary: Path, overview: str) -> str:
    """Returns the help of every command, with the connection options listed only once."""
    shared = CONNECTION.search(help_of(binary, "status"))
    if not shared:
        sys.exit("`gwnode help status` has no connection options")
    options = shared[0].strip()
    parts = [f"## Connection options\n\nMost commands accept these options.\n\n```text\n{options}\n```\n"]
    for command in COMMAND.findall(overview):
        text = help_of(binary, command).replace(options, "Connection options: see above.")
        parts.append(f"## `gwnode {command}`\n\n```text\n{text.strip()}\n```\n")
    return "\n" + "\n".join(parts)


def check_help(binary: Path, path: Path, *, record: bool = False) -> list[str]:
    """Checks that a page quotes `gwnode help` exactly."""
    text = path.read_text()
    overview = help_of(binary)
    right = SHOWN.sub(lambda match: match[1] + overview + match[3], text)
    if REFERENCE in right:
        right = right.partition(REFERENCE)[0] + REFERENCE + reference(binary, overview)
    if record:
        path.write_text(right)
    return [] if record or right == text else [f"{path}: `gwnode help` prints something else; use --record"]


def wrong_words(binary: Path, page: pages.Page) -> list[str]:
    problems = wrong_mentions(binary, page) + check_help(binary, page.path)
    for block in page.blocks:
        if block.language == "json5" and (wrong := examples.wrong_block(binary, block)):
            problems.append(f"{page.path}:{block.line}: the example is not valid:\n{wrong}")
    return problems


def main(binary: Path, names: list[str]) -> None:
    paths = [ROOT / name for name in names] or [ROOT / "README.md", *pages.manual()]
    read = {path: pages.read(path) for path in paths}
    others = [*ROOT.glob("*.md"), *ROOT.glob("docs/internals/*.md"), *ROOT.glob("cluster-configs/*/README.md")]
    problems = pages.broken_links(read | {path: pages.read(path) for path in others})
    problems += citations.check(ROOT)
    for page in read.values():
        problems += wrong_words(binary, page)
    if read.keys() & references.PAGES:
        problems += references.check(binary)
    for problem in problems:
        print(f"FAILED: {problem}")
    if problems:
        sys.exit(1)
    print(f"Docs: passed; links and examples hold in {len(read)} pages")


if __name__ == "__main__":
    program, arguments = Path(sys.argv[1]), sys.argv[2:]
    if arguments == ["--record"]:
        check_help(program, ROOT / "docs/reference/commands.md", record=True)
        sys.exit("\n".join(references.check(program, record=True)) or None)
    else:
        main(program, arguments)
