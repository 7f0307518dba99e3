"""Writes the lists of suites in Tests/README.md, and checks the folders that suites cover."""

import argparse
import sys
from pathlib import Path

from lab import ROOT

from runner.main import CI_TIERS
from runner.suite import Suite

README = ROOT / "Tests/README.md"
MARKER = "<!-- All below is written by `Tests/catalogue`. -->\n"


def problems(suites: list[Suite], root: Path) -> list[str]:
    missing = [
        f"the suite {suite.name} covers {folder}, which is not a folder"
        for suite in suites
        for folder in suite.covers
        if not (root / folder).is_dir()
    ]
    covered = {root / folder for suite in suites for folder in suite.covers}
    sources = {path.parent for path in (root / "Sources").rglob("*") if path.is_file()}
    uncovered = sorted(folder for folder in sources if covered.isdisjoint([folder, *folder.parents]))
    return missing + [f"no suite covers {folder.relative_to(root)}" for folder in uncovered]


def table(heads: list[str], rows: list[list[str]]) -> str:
    head, *body = (f"| {' | '.join(cells)} |\n" for cells in [heads, *rows])
    return head + "|---" * len(heads) + "|\n" + "".join(body)


def folder_section(suites: list[Suite], in_ci: set[str]) -> str:
    rows = []
    for folder in sorted({folder for suite in suites for folder in suite.covers}):
        names = sorted(suite.name for suite in suites if folder in suite.covers)
        columns = [name for name in names if name in in_ci], [name for name in names if name not in in_ci]
        rows.append([", ".join(f"`{word}`" for word in cell) for cell in ([folder], *columns)])
    return "## Suites by folder\n\nA folder is also covered by the suites of the folders that contain it.\n\n" + table(
        ["folder", "in CI", "nightly"], rows
    )


def tier_section(name: str, tiers: dict[str, list[Suite]]) -> str:
    suites = tiers[name]
    included = [other for other in tiers if other != name and all(suite in suites for suite in tiers[other])]
    own = [suite for suite in suites if not any(suite in tiers[other] for other in included)]
    note = f"It also runs the suites of {', '.join(f'`{other}`' for other in included)}.\n\n"
    rows = sorted([f"`{suite.name}`", suite.purpose] for suite in own)
    return f"## The tier `{name}`\n\n{note if included else ''}{table(['suite', 'what a pass proves'], rows)}"


def main(tiers: dict[str, list[Suite]], words: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="Tests/catalogue", description=__doc__)
    parser.add_argument("--check", action="store_true", help="write nothing, and fail if the page is out of date")
    options = parser.parse_args(words)

    suites = list({suite.name: suite for tier in tiers.values() for suite in tier}.values())
    in_ci = {suite.name for tier in CI_TIERS for suite in tiers[tier]}
    sections = [folder_section(suites, in_ci), *(tier_section(name, tiers) for name in tiers)]
    old = README.read_text(encoding="utf-8")
    new = "\n".join([old.partition(MARKER)[0] + MARKER, *sections])
    errors = [f"{problem}; see Tests/Support/runner/table" for problem in problems(suites, ROOT)]
    if not options.check:
        README.write_text(new, encoding="utf-8")
    elif new != old:
        errors.append("Tests/README.md is out of date; run Tests/catalogue")
    for error in errors:
        print(f"error: {error}", file=sys.stderr)
    return 1 if errors else 0
