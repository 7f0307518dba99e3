"""Tests the figures and the judgement of `status` on written histories."""

import unittest

from figures import Request, Status, disturbed_after, longest_gap, untruth, untruths


def history(seconds: str) -> list[Request]:
    """Each character is a second with four requests, which succeed (.), fail (x) or take two seconds (s)."""
    return [
        Request(second + offset, second + offset + (2 if mark == "s" else 0), "reset" if mark == "x" else "")
        for second, mark in enumerate(seconds)
        for offset in (0, 0.25, 0.5, 0.75)
    ]


class FiguresTests(unittest.TestCase):
    def test_the_gap_lies_between_successes(self) -> None:
        assert longest_gap(history("...."), 0, 4) == 0.25
        assert longest_gap(history(".x.xx."), 0, 6) == 2.25
        assert longest_gap(history(".ss..."), 0, 6) == 2.25

    def test_an_outage_at_either_end_is_a_gap(self) -> None:
        assert longest_gap(history("xx.."), 0, 4) == 2
        assert longest_gap(history("..xx"), 0, 4) == 2.25
        assert longest_gap(history("xxxx"), 0, 4) == 4

    def test_recovery_ends_with_the_last_failed_or_slow_request(self) -> None:
        assert disturbed_after(history("xx..."), 2) == 0
        assert disturbed_after(history("xx.x."), 2) == 1.75
        assert disturbed_after(history("xxs.."), 2) == 0.75


class StatusTests(unittest.TestCase):
    def test_healthy_is_untrue_only_in_a_lasting_outage(self) -> None:
        healthy = Status(4, 4, is_healthy=True)
        assert untruth(healthy, history("xxxxxx")) == "healthy in an outage"
        assert not untruth(healthy, history("...xxx"))
        assert not untruth(healthy, history("xxxx.."))
        assert not untruth(Status(4, 4), history("xxxxxx"))

    def test_an_outage_is_untrue_only_if_nobody_noticed_one(self) -> None:
        outage = Status(4, 4, reports_outage=True)
        assert untruth(outage, history("......")) == "outage while serving"
        assert not untruth(outage, history("..x..."))

    def test_silence_and_harmful_advice_count(self) -> None:
        statuses = [Status(1, 7, has_responded=False), Status(8, 8, gives_up_live_nodes=True)]
        assert untruths(statuses, [], []) == ["advised force-new-cluster", "no response"]

    def test_a_promised_failover_must_serve_clients(self) -> None:
        assert untruths([], history(".xxxxxxx."), [1]) == ["promised a failover"]
        assert not untruths([], history(".xx......"), [1])
