"""Tests which trials run, and which are compared."""

import unittest

from catalog import SCENARIOS
from figures import Figures
from runs import TUNED_SIDE, Key, first_run, flaw_of, judge, second_run
from test_verdicts import CALM
from verdicts import Tuning, Verdict

PLAN = {name: SCENARIOS[name] for name in ("calm", "proxy-dies", "php-burst", "log-mount-hangs")}
BAD = Figures(failed=50)


def results(changes: dict[Key, Figures | str]) -> dict[Key, Figures | str]:
    return dict.fromkeys(first_run(PLAN), CALM) | changes


class RunTests(unittest.TestCase):
    def test_haproxy_runs_with_both_tunings_and_the_others_once(self) -> None:
        def sides(name: str) -> list[str]:
            return [key.side for key in first_run(PLAN) if key.row == name]

        assert sides("proxy-dies") == ["gwnode", "haproxy", TUNED_SIDE]
        assert sides("php-burst") == ["gwnode", "haproxy", "nginx", TUNED_SIDE]
        assert sides("log-mount-hangs") == ["gwnode", "nginx"]

    def test_nginx_stands_for_both_tunings_only_while_its_address_stays(self) -> None:
        row = judge(PLAN, results({Key("php-burst", 1, TUNED_SIDE): BAD}))["php-burst"]
        assert row[Tuning.TUNED].runs[0].peer_name == "nginx"
        assert flaw_of("nginx", Figures(moves=1))
        assert not flaw_of("haproxy", Figures(moves=1))

    def test_only_sides_that_were_not_level_run_again(self) -> None:
        assert not second_run(PLAN, results({}))
        for peer in ("haproxy", TUNED_SIDE):
            again = second_run(PLAN, results({Key("proxy-dies", 1, peer): BAD}))
            assert again == [Key("proxy-dies", 2, "gwnode"), Key("proxy-dies", 2, peer)]
        again = second_run(PLAN, results({Key("proxy-dies", 1, "gwnode"): BAD}))
        assert [key.side for key in again] == ["gwnode", "haproxy", TUNED_SIDE]

    def test_the_second_run_confirms_only_the_set_that_it_repeats(self) -> None:
        changes = {Key("proxy-dies", run, "haproxy"): BAD for run in (1, 2)} | {Key("proxy-dies", 2, "gwnode"): CALM}
        row = judge(PLAN, results({**changes}))["proxy-dies"]
        assert [outcome.verdict for outcome in row.values()] == [Verdict.BETTER, Verdict.LEVEL]

    def test_an_error_in_either_run_leaves_the_row_without_a_verdict(self) -> None:
        for run in (1, 2):
            judged = judge(PLAN, results({Key("proxy-dies", run, "gwnode"): "error"}))
            assert set(PLAN) - set(judged) == {"proxy-dies"}
