"""Checks that the pages and headings exist that messages, help texts and examples send their readers to."""

import re
from pathlib import Path

import pages

FOLDERS = ["Sources", "packaging", "cluster-configs"]
# A citation is `docs/FOLDER/PAGE.md#ANCHOR` or `"HEADING" in FOLDER/PAGE.md`. Names in capitals, such as README.md, are
# not pages of the manual, and a name before `]` is the text of a link.
CITATION = re.compile(
    r'(?:"(?P<heading>[^"\\]+)\\?" in )?'
    r"(?<![\w./-])(?:[\w./-]*docs/|(?:\.\./)*)(?P<page>[a-z][a-z\d/-]*\.md)(?![\w\]])(?:#(?P<anchor>[\w-]+))?"
)


def problem_of(citation: re.Match[str], manual: Path) -> str | None:
    target = manual / citation["page"]
    if not target.is_file():
        return "the manual has no such page"
    wanted = citation["anchor"] or pages.anchor(citation["heading"] or "")
    if wanted and wanted not in pages.read(target).anchors:
        return "the page has no such heading"
    return None


def check(root: Path) -> list[str]:
    problems = []
    for folder in FOLDERS:
        found = [
            (f"{path}:{number}", citation)
            for path in sorted((root / folder).rglob("*"))
            if path.is_file()
            for number, line in enumerate(path.read_text(errors="replace").splitlines(), 1)
            if ".md" in line
            for citation in CITATION.finditer(line)
        ]
        if not found:
            problems.append(f"{root / folder}: no page is named, so the pattern of citations may be outdated")
        for place, citation in found:
            if problem := problem_of(citation, root / "docs"):
                problems.append(f"{place}: {citation[0]}: {problem}")
    return problems
