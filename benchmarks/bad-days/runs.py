"""Decides which trials the two runs need, and which of their figures are compared."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from day import Scenario
from figures import NOTICEABLE_SECONDS, Figures
from verdicts import Comparison, Outcome, Rows, Tuning, Verdict, better_peer, scatter_of

TUNED_SIDE = "haproxy-tuned"


class Key(NamedTuple):
    """Names a trial."""

    row: str
    run: int
    side: str

    def __str__(self) -> str:
        return f"{self.row}.{self.run}.{self.side}"


Plan = Mapping[str, Scenario]
# A trial has its figures or an error.
Results = Mapping[Key, Figures | str]


def peers_of(scenario: Scenario, tuning: Tuning) -> list[str]:
    """One trial of nginx serves both sets, because only its keepalived could be tuned, and its address never moves."""
    return [TUNED_SIDE if (peer, tuning) == ("haproxy", Tuning.TUNED) else peer for peer in scenario.peers]


def flaw_of(side: str, figures: Figures) -> str:
    """Returns why these figures say nothing about the side, if that is so."""
    if figures.client_lag >= NOTICEABLE_SECONDS:
        return "the machine is so busy that the clients caused a gap themselves; use fewer --jobs"
    if side == "nginx" and (figures.moves or figures.two_holders):
        return "the address has moved, so this trial cannot stand for a tuned keepalived too"
    return ""


def first_run(plan: Plan) -> list[Key]:
    keys = (
        Key(name, 1, side)
        for name, scenario in plan.items()
        for tuning in Tuning
        for side in ("gwnode", *peers_of(scenario, tuning))
    )
    return list(dict.fromkeys(keys))


def second_run(plan: Plan, results: Results) -> list[Key]:
    """Repeats gwnode and the peer that it was compared with, wherever they were not level."""
    keys = (
        Key(name, 2, side)
        for name, row in judge(plan, results).items()
        for first, *_ in (outcome.runs for outcome in row.values())
        if first.verdict is not Verdict.LEVEL
        for side in ("gwnode", first.peer_name)
    )
    return list(dict.fromkeys(keys))


def calm_figures(plan: Plan, results: Results) -> list[Figures]:
    return [result for key, result in results.items() if plan[key.row].group == "calm" and isinstance(result, Figures)]


def judge(plan: Plan, results: Results) -> Rows:
    """A row with an error is left out, and so are all rows if there is no scatter."""
    figures = {key: result for key, result in results.items() if isinstance(result, Figures)}
    failed = {key.row for key in results if key not in figures}
    calm = calm_figures(plan, {key: result for key, result in results.items() if key.run == 1})
    if not calm:
        return {}
    scatter = scatter_of(calm)

    def outcome(name: str, peers: Sequence[str]) -> Outcome:
        peer = better_peer({side: figures[Key(name, 1, side)] for side in peers})
        pairs = [(figures.get(Key(name, run, "gwnode")), figures.get(Key(name, run, peer))) for run in (1, 2)]
        return Outcome([Comparison(gwnode, other, scatter, peer) for gwnode, other in pairs if gwnode and other])

    return {
        name: {tuning: outcome(name, peers_of(scenario, tuning)) for tuning in Tuning}
        for name, scenario in plan.items()
        if name not in failed
    }
