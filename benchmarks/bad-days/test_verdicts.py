"""Tests the verdicts and the list of known rows."""

import tomllib
import unittest
from pathlib import Path

from catalog import SCENARIOS
from figures import Figures
from verdicts import Comparison, Known, Outcome, Tuning, Verdict, better_peer, combined, is_disturbed, scatter_of

CALM = Figures(gap=0.1)


def row(gwnode: Figures, peers: Figures = CALM, noisiest_calm_run: Figures = CALM) -> Comparison:
    return Comparison(gwnode, peers, scatter_of([CALM, noisiest_calm_run]), "haproxy")


def against_both(*runs: Comparison) -> dict[Tuning, Outcome]:
    return dict.fromkeys(Tuning, Outcome(runs))


def twice(gwnode: Figures) -> dict[Tuning, Outcome]:
    return against_both(row(gwnode), row(gwnode))


WON, LEVEL, LOST = row(CALM, Figures(cut=1)), row(CALM), row(Figures(gap=4))
INEXCUSABLE = (Figures(two_holders=0.1), Figures(has_recovered=False))


class VerdictTests(unittest.TestCase):
    def test_each_measure_decides_in_both_directions(self) -> None:
        for bad in (Figures(failed=3), Figures(cut=1), Figures(gap=1), Figures(recovery=1)):
            assert row(bad, CALM).verdict is Verdict.WORSE
            assert row(CALM, bad).verdict is Verdict.BETTER
            assert row(bad, bad).verdict is Verdict.LEVEL

    def test_the_peers_lose_only_by_a_second_of_two_holders(self) -> None:
        assert row(CALM, Figures(two_holders=0.95)).verdict is Verdict.LEVEL
        assert row(CALM, Figures(two_holders=1)).verdict is Verdict.BETTER

    def test_two_holders_and_a_lasting_outage_lose_whatever_the_peers_do(self) -> None:
        for bad in INEXCUSABLE:
            assert row(bad, CALM).verdict is Verdict.WORSE
            assert row(bad, Figures(two_holders=7, has_recovered=False)).verdict is Verdict.WORSE

    def test_a_gap_counts_from_one_second(self) -> None:
        assert row(Figures(gap=0.99)).verdict is Verdict.LEVEL
        assert not is_disturbed(Figures(gap=0.99))
        assert is_disturbed(Figures(gap=1))

    def test_a_late_slow_request_disturbs_a_calm_run(self) -> None:
        assert is_disturbed(Figures(recovery=1))

    def test_a_difference_within_the_scatter_is_level(self) -> None:
        assert row(Figures(failed=3), noisiest_calm_run=Figures(failed=3)).verdict is Verdict.LEVEL
        assert row(Figures(failed=5), noisiest_calm_run=Figures(failed=3)).verdict is Verdict.WORSE

    def test_similar_outages_are_level(self) -> None:
        assert row(Figures(failed=110), Figures(failed=100)).verdict is Verdict.LEVEL
        assert row(Figures(failed=160), Figures(failed=100)).verdict is Verdict.WORSE

    def test_no_recovery_loses_against_a_late_one(self) -> None:
        assert row(Figures(recovery=12, has_recovered=False), Figures(recovery=9)).verdict is Verdict.WORSE

    def test_a_win_does_not_make_up_for_a_loss(self) -> None:
        assert row(Figures(cut=4), Figures(failed=100)).verdict is Verdict.WORSE

    def test_the_better_peer_is_the_one_whose_clients_suffered_less(self) -> None:
        for better, worse in (
            (Figures(gap=4), Figures(failed=3)),
            (Figures(failed=2), Figures(gap=4)),
            (Figures(failed=1), Figures(failed=2)),
            (Figures(failed=50), Figures(has_recovered=False)),
        ):
            assert better_peer({"haproxy": better, "nginx": worse}) == "haproxy"
            assert better_peer({"haproxy": worse, "nginx": better}) == "nginx"


class OutcomeTests(unittest.TestCase):
    def test_a_verdict_needs_two_runs_that_agree(self) -> None:
        assert Outcome([WON, WON]).verdict is Verdict.BETTER
        assert Outcome([LOST, LOST]).verdict is Verdict.WORSE
        for runs in ([WON], [LOST], [WON, LEVEL], [LOST, LEVEL], [WON, LOST], [LOST, WON]):
            assert Outcome(runs).verdict is Verdict.LEVEL

    def test_one_inexcusable_run_is_enough(self) -> None:
        for bad in map(row, INEXCUSABLE):
            for runs in ([bad, WON], [WON, bad], [LOST, bad]):
                assert Outcome(runs).verdict is Verdict.WORSE
                assert Outcome(runs).lost_runs[0] is bad

    def test_one_loss_decides_but_a_win_needs_all(self) -> None:
        assert combined([Verdict.BETTER, Verdict.BETTER, Verdict.WORSE]) is Verdict.WORSE
        assert combined([Verdict.BETTER, Verdict.BETTER, Verdict.LEVEL]) is Verdict.LEVEL
        assert combined([Verdict.BETTER] * 3) is Verdict.BETTER


class KnownTests(unittest.TestCase):
    known = Known(
        faults={"fault": "", "not-run": ""}, exceptions={"majority": ""}, slowdowns=["delay"], tuned={"quick": ""}
    )

    def test_only_an_unlisted_worse_row_fails(self) -> None:
        rows = {name: twice(Figures(cut=8)) for name in ("fault", "majority", "new")}
        rows |= {"fine": against_both(LEVEL), "once": against_both(LOST, LEVEL)}
        assert self.known.unlisted(rows) == [("new", Tuning.DEFAULT), ("new", Tuning.TUNED)]
        assert not self.known.no_longer_worse(rows)

    def test_a_loss_against_tuned_peers_excuses_none_against_their_defaults(self) -> None:
        assert self.known.unlisted({"quick": twice(Figures(cut=8))}) == [("quick", Tuning.DEFAULT)]

    def test_no_entry_covers_two_holders_or_a_lasting_outage(self) -> None:
        for bad in INEXCUSABLE:
            for name in ("majority", "fault", "delay", "quick"):
                assert self.known.unlisted({name: against_both(WON, row(bad))}) == [(name, one) for one in Tuning]

    def test_a_mended_row_is_named(self) -> None:
        rows = {name: against_both(LEVEL) for name in ("fault", "majority", "quick")}
        assert self.known.no_longer_worse(rows) == ["fault", "quick"]
        assert not self.known.no_longer_worse({"fault": against_both(LOST, LEVEL)})

    def test_a_slowdown_may_begin_with_one_short_gap(self) -> None:
        first_gap = Figures(failed=5, gap=2, last_disturbed=2)
        assert not self.known.unlisted({"delay": twice(first_gap)})
        assert self.known.unlisted({"other": twice(first_gap)})
        for more in (Figures(gap=4), Figures(gap=2, last_disturbed=8), Figures(gap=2, cut=1)):
            assert self.known.unlisted({"delay": against_both(row(first_gap), row(more))})

    def test_the_list_names_only_scenarios(self) -> None:
        known = Known(**tomllib.loads(Path(__file__).with_name("known-worse.toml").read_text()))
        assert {*known.faults, *known.exceptions, *known.slowdowns, *known.tuned} <= set(SCENARIOS)
