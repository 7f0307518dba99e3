"""Formats the comparisons for the terminal and the manual."""

import collections
import re
from collections.abc import Mapping
from pathlib import Path

from figures import Figures
from verdicts import THRESHOLDS, Comparison, Known, Verdict

HEADINGS = [measure.replace("_", " ") for measure in THRESHOLDS]
MARKERS = re.compile(r"(<!-- bad days -->\n).*?(<!-- /bad days -->)", re.DOTALL)


def cells(row: Comparison, worse: str) -> list[str]:
    """`worse` is the format of a cell in which gwnode is worse."""
    pairs = {key: f"{format_figure(row.gwnode, key)}/{format_figure(row.peers, key)}" for key in THRESHOLDS}
    return [worse.format(pair) if key in row.worse_in else pair for key, pair in pairs.items()]


def format_figure(figures: Figures, key: str) -> str:
    return "never" if key == "recovery" and not figures.has_recovered else f"{round(getattr(figures, key), 1):g}"


def truth_of_status(row: Comparison) -> str:
    return "not asked" if row.gwnode.untruths is None else ", ".join(row.gwnode.untruths) or "true"


def score(rows: Mapping[str, Comparison], known: Known) -> str:
    counts = collections.Counter(row.verdict for row in rows.values())
    faults = sum(known.is_fault(name, row) for name, row in rows.items())
    cause = "It loses only where it needs a quorum."
    if faults:
        cause = f"Needing a quorum accounts for {counts[Verdict.WORSE] - faults} of those losses."
    return (
        f"In {len(rows)} scenarios, clients fared better with gwnode in {counts[Verdict.BETTER]}, "
        f"the same in {counts[Verdict.LEVEL]}, and worse in {counts[Verdict.WORSE]}.\n"
        f"{cause}"
    )


def markdown(rows: Mapping[str, Comparison]) -> str:
    """The rows that gwnode loses come first."""
    headings = ["scenario", "peer", "verdict", *HEADINGS, "status"]
    lines = [
        [f"`{name}`", row.peer_name, row.verdict, *cells(row, "**{}**"), truth_of_status(row)]
        for name, row in sorted(rows.items(), key=lambda item: item[1].verdict is not Verdict.WORSE)
    ]
    return "\n".join(f"| {' | '.join(line)} |" for line in [headings, ["---"] * len(headings), *lines])


def insert(text: str, page: Path) -> None:
    """Replaces the text between the page's markers."""
    content, count = MARKERS.subn(lambda found: f"{found[1]}{text}\n{found[2]}", page.read_text())
    if count != 1:
        raise ValueError(f"{page} needs one pair of the markers <!-- bad days --> and <!-- /bad days -->")
    page.write_text(content)
