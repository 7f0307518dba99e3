"""Decides whether gwnode did better or worse than its peers, and whether that is known."""

import enum
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from figures import NOTICEABLE_SECONDS, Figures

# Each measure counts from this value. Chance decides whether a request or two are under way when something dies.
THRESHOLDS = {"failed": 3, "cut": 1, "gap": NOTICEABLE_SECONDS, "recovery": NOTICEABLE_SECONDS, "two_holders": 0.1}
# Two VRRP routers answer for a moment whenever they meet again, which clients hardly notice.
PEER_THRESHOLDS = THRESHOLDS | {"two_holders": NOTICEABLE_SECONDS}
# When both sides suffer, their figures vary with where the trouble falls between two checks or retransmissions.
RELATIVE_MARGIN = 1 / 3
FIRST_GAP_SECONDS = 3
SLOWDOWN = "The price of consensus: there is one gap, until the lease has lengthened."


class Tuning(enum.StrEnum):
    DEFAULT = "default"
    TUNED = "tuned"


class Verdict(enum.StrEnum):
    BETTER = "better"
    LEVEL = "level"
    WORSE = "worse"


@dataclass(frozen=True)
class Comparison:
    gwnode: Figures
    peers: Figures
    scatter: Mapping[str, float]
    peer_name: str

    def excesses(self, one: Figures, other: Figures, thresholds: Mapping[str, float]) -> list[str]:
        """Returns the measures in which the one side has suffered clearly more."""
        found = []
        for measure, threshold in thresholds.items():
            value = getattr(one, measure)
            margin = self.scatter[measure] + RELATIVE_MARGIN * value
            if value >= threshold and value - getattr(other, measure) > margin:
                found.append(measure)
        if other.has_recovered and not one.has_recovered and "recovery" not in found:
            found.append("recovery")
        return found

    @property
    def inexcusable_in(self) -> set[str]:
        """Two holders and an outage that outlasts the repair are losses, whatever the peers do."""
        has_two_holders = self.gwnode.two_holders >= THRESHOLDS["two_holders"]
        found = {"two_holders": has_two_holders, "recovery": not self.gwnode.has_recovered}
        return {measure for measure, is_found in found.items() if is_found}

    @property
    def worse_in(self) -> set[str]:
        return {*self.excesses(self.gwnode, self.peers, THRESHOLDS), *self.inexcusable_in}

    @property
    def verdict(self) -> Verdict:
        """A win in one measure does not make up for a loss in another."""
        if self.worse_in:
            return Verdict.WORSE
        return Verdict.BETTER if self.excesses(self.peers, self.gwnode, PEER_THRESHOLDS) else Verdict.LEVEL

    @property
    def has_only_a_first_gap(self) -> bool:
        is_brief = max(self.gwnode.gap, self.gwnode.last_disturbed) <= FIRST_GAP_SECONDS
        return is_brief and self.worse_in <= {"failed", "gap"}


@dataclass(frozen=True)
class Outcome:
    """A row's runs against one set of peers."""

    runs: Sequence[Comparison]

    @property
    def lost_runs(self) -> list[Comparison]:
        """The inexcusable ones come first."""
        lost = [run for run in self.runs if run.verdict is Verdict.WORSE]
        return sorted(lost, key=lambda run: not run.inexcusable_in)

    @property
    def is_inexcusable(self) -> bool:
        return any(run.inexcusable_in for run in self.runs)

    @property
    def verdict(self) -> Verdict:
        """Only a second run can confirm a win or an ordinary loss."""
        if self.is_inexcusable:
            return Verdict.WORSE
        first, *later = (run.verdict for run in self.runs)
        return first if later == [first] else Verdict.LEVEL


Rows = Mapping[str, Mapping[Tuning, Outcome]]


def combined(verdicts: Iterable[Verdict]) -> Verdict:
    """One loss makes the whole a loss, while a win needs them all."""
    found = set(verdicts)
    if Verdict.WORSE in found:
        return Verdict.WORSE
    return Verdict.BETTER if found == {Verdict.BETTER} else Verdict.LEVEL


def better_peer(peers: Mapping[str, Figures]) -> str:
    """The first measure that counts and differs decides."""

    def harm(name: str) -> list[float]:
        figures = peers[name]
        values = {measure: getattr(figures, measure) for measure in THRESHOLDS}
        counted = [value if value >= THRESHOLDS[measure] else 0 for measure, value in values.items()]
        return [not figures.has_recovered, *counted, *values.values()]

    return min(peers, key=harm)


def is_disturbed(figures: Figures) -> bool:
    has_waited = max(figures.gap, figures.recovery) >= NOTICEABLE_SECONDS
    return bool(figures.failed or figures.cut or figures.two_holders) or has_waited


def scatter_of(calm_runs: Sequence[Figures]) -> dict[str, float]:
    """Returns the range of each measure."""
    values = {measure: [getattr(run, measure) for run in calm_runs] for measure in THRESHOLDS}
    return {measure: max(samples) - min(samples) for measure, samples in values.items()}


@dataclass(frozen=True)
class Known:
    """The contents of known-worse.toml."""

    faults: Mapping[str, str]
    exceptions: Mapping[str, str]
    slowdowns: Sequence[str]
    tuned: Mapping[str, str]

    def cause(self, name: str, tuning: Tuning, outcome: Outcome) -> str | None:
        """Returns the listed reason for the runs that gwnode has lost."""
        if outcome.is_inexcusable:
            return None
        if name in self.exceptions:
            return f"The price of consensus: {self.exceptions[name]}"
        if name in self.slowdowns and all(run.has_only_a_first_gap for run in outcome.lost_runs):
            return SLOWDOWN
        if name in self.faults:
            return f"A fault: {self.faults[name]}"
        return self.tuned.get(name) if tuning is Tuning.TUNED else None

    def unlisted(self, rows: Rows) -> list[tuple[str, Tuning]]:
        return [
            (name, tuning)
            for name, row in rows.items()
            for tuning, outcome in row.items()
            if outcome.verdict is Verdict.WORSE and self.cause(name, tuning, outcome) is None
        ]

    def no_longer_worse(self, rows: Rows) -> list[str]:
        listed = {*self.faults, *self.tuned}
        return [name for name, row in rows.items() if name in listed and not any(one.lost_runs for one in row.values())]
