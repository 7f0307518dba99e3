"""Formats the comparisons for the terminal and the manual."""

import collections
import re
import textwrap
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from figures import Figures
from verdicts import THRESHOLDS, Comparison, Known, Outcome, Rows, Tuning, Verdict, combined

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


def verdict_of(outcome: Outcome) -> str:
    return "lost once" if outcome.lost_runs and outcome.verdict is Verdict.LEVEL else outcome.verdict


def table(headings: Sequence[str], lines: Sequence[Sequence[str]]) -> str:
    if not lines:
        return "None."
    return "\n".join(f"| {' | '.join(line)} |" for line in [headings, ["---"] * len(headings), *lines])


def listing(names: Iterable[str]) -> str:
    text = ", ".join(f"`{name}`" for name in names) or "None"
    return textwrap.fill(f"{text}.", width=120, break_on_hyphens=False)


def score(rows: Rows, families: Mapping[str, str]) -> str:
    """`families` has the scenario to which each row belongs."""
    scenarios = collections.defaultdict(list)
    for name, row in rows.items():
        scenarios[families[name]].append(row)

    def counts(*tunings: Tuning) -> list[str]:
        found = [combined(row[tuning].verdict for row in own for tuning in tunings) for own in scenarios.values()]
        return [str(found.count(verdict)) for verdict in Verdict]

    lines = [
        ["peers with their defaults", *counts(Tuning.DEFAULT)],
        ["tuned peers", *counts(Tuning.TUNED)],
        ["whichever of the two did better in each scenario", *counts(*Tuning)],
    ]
    return f"In {len(scenarios)} scenarios, clients fared with gwnode:\n\n{table(['against', *Verdict], lines)}"


def losses(rows: Rows, known: Known) -> str:
    """Confirmed losses come first. The figures are those of a run that gwnode lost."""
    lost = [
        (name, tuning, outcome) for name, row in rows.items() for tuning, outcome in row.items() if outcome.lost_runs
    ]
    lines = [
        [
            f"`{name}`",
            f"{tuning}{note_on_peer(outcome)}",
            verdict_of(outcome),
            *cells(outcome.lost_runs[0], "**{}**"),
            known.cause(name, tuning, outcome) or "Not known.",
        ]
        for name, tuning, outcome in sorted(lost, key=lambda loss: loss[2].verdict is not Verdict.WORSE)
    ]
    return table(["scenario", "peers", "verdict", *HEADINGS, "cause"], lines)


def wins(rows: Rows) -> str:
    """The figures are those of the first run."""
    lines = []
    for name, row in rows.items():
        default, tuned = (row[tuning].runs[0] for tuning in Tuning)
        sides = (default.gwnode, default.peers, tuned.peers)
        figures = ["/".join(format_figure(side, key) for side in sides) for key in THRESHOLDS]
        lines.append([f"`{name}`", *(f"{verdict_of(one)}{note_on_peer(one)}" for one in row.values()), *figures])
    return table(["scenario", *Tuning, *HEADINGS], lines)


def note_on_peer(outcome: Outcome) -> str:
    return " (nginx)" if outcome.runs[0].peer_name == "nginx" else ""


def wrong_statuses(rows: Rows) -> str:
    lines = []
    for name, row in rows.items():
        runs = [run for outcome in row.values() for run in outcome.runs]
        if untruths := {untruth for run in runs for untruth in run.gwnode.untruths or ()}:
            lines.append([f"`{name}`", ", ".join(sorted(untruths))])
    return table(["scenario", "what `gwnode status` got wrong"], lines)


def markdown(rows: Rows, families: Mapping[str, str], known: Known) -> str:
    won = {name: row for name, row in rows.items() if any(one.verdict is Verdict.BETTER for one in row.values())}
    level = [name for name, row in rows.items() if name not in won and not any(one.lost_runs for one in row.values())]
    sections = [
        score(rows, families),
        "## Losses",
        'Each cell is gwnode/peer, in bold where gwnode is worse. "Lost once" in two runs counts as level.',
        losses(rows, known),
        "## Wins",
        "Each cell is gwnode/default peer/tuned peer.",
        wins(won),
        "## Level against both",
        listing(level),
        "## Wrong status",
        wrong_statuses(rows),
    ]
    return "\n\n".join(sections)


def insert(text: str, page: Path) -> None:
    """Replaces the text between the page's markers."""
    content, count = MARKERS.subn(lambda found: f"{found[1]}{text}\n{found[2]}", page.read_text())
    if count != 1:
        raise ValueError(f"{page} needs one pair of the markers <!-- bad days --> and <!-- /bad days -->")
    page.write_text(content)
