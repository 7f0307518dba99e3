"""Tests the published table and score."""

import tempfile
import unittest
from pathlib import Path

import tables
from figures import Figures
from test_verdicts import LEVEL, LOST, WON, against_both, row
from verdicts import Known, Outcome, Tuning

KNOWN = Known(faults={}, exceptions={"excused": "no majority."}, slowdowns=[], tuned={"mixed": "They are quick."})
ROWS = {
    "won": against_both(WON, WON),
    "once": against_both(WON, LOST),
    "mixed": {Tuning.DEFAULT: Outcome([WON, WON]), Tuning.TUNED: Outcome([LOST, LOST])},
    "excused": against_both(LOST, LOST),
    "same": against_both(LEVEL),
    "won-once": against_both(WON, row(Figures(untruths=["no response"]))),
}


def section(title: str) -> list[str]:
    text = tables.markdown(ROWS, {name: name for name in ROWS}, KNOWN)
    return [line for line in text.split(f"## {title}\n")[1].split("## ")[0].splitlines() if "`" in line]


class TableTests(unittest.TestCase):
    def test_losses_have_their_causes_and_unrepeated_ones_follow(self) -> None:
        figures = "0/0 | 0/0 | **4/0.1** | 0/0 | 0/0"
        assert section("Losses") == [
            f"| `mixed` | tuned | worse | {figures} | They are quick. |",
            f"| `excused` | default | worse | {figures} | The price of consensus: no majority. |",
            f"| `excused` | tuned | worse | {figures} | The price of consensus: no majority. |",
            f"| `once` | default | lost once | {figures} | Not known. |",
            f"| `once` | tuned | lost once | {figures} | Not known. |",
        ]

    def test_wins_show_both_verdicts_and_level_rows_are_only_named(self) -> None:
        figures = "0/0/0 | 0/1/0 | 0.1/0/0.1 | 0/0/0 | 0/0/0"
        assert section("Wins")[1:] == [f"| `mixed` | better | worse | {figures} |"]
        assert section("Level against both") == ["`same`, `won-once`."]

    def test_a_wrong_status_in_either_run_is_named(self) -> None:
        assert section("Wrong status")[1:] == ["| `won-once` | no response |"]

    def test_a_listed_loss_still_counts(self) -> None:
        score = tables.score(ROWS, {name: name for name in ROWS})
        assert "In 6 scenarios" in score
        assert "| peers with their defaults | 2 | 3 | 1 |\n| tuned peers | 1 | 3 | 2 |" in score

    def test_the_rows_of_one_scenario_count_once(self) -> None:
        families = {"won": "a", "same": "a", "mixed": "b", "once": "c", "excused": "c", "won-once": "c"}
        score = tables.score(ROWS, families)
        assert "In 3 scenarios" in score
        assert "| peers with their defaults | 1 | 1 | 1 |\n| tuned peers | 0 | 1 | 2 |" in score

    def test_a_win_that_only_the_tuning_gives_is_no_win_against_the_better_set(self) -> None:
        rows = {"a": {Tuning.DEFAULT: Outcome([LEVEL]), Tuning.TUNED: Outcome([WON, WON])}}
        assert tables.score(rows, {"a": "a"}).endswith("in each scenario | 0 | 1 | 0 |")

    def test_only_the_text_between_the_markers_changes(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            page = Path(folder, "page.md")
            page.write_text("a\n<!-- bad days -->\nold\n<!-- /bad days -->\nb\n")
            tables.insert("new", page)
            assert page.read_text() == "a\n<!-- bad days -->\nnew\n<!-- /bad days -->\nb\n"
