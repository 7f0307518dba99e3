"""Runs a short scenario on both sides. It needs root, and takes the binary from GWNODE."""

import os
import shutil
import tempfile
import unittest
from pathlib import Path

from figures import Figures
from lab import ROOT
from lab.checks import skip
from runs import TUNED_SIDE
from trial import Trial
from visitors import STREAMS


class TrialTests(unittest.TestCase):
    def setUp(self) -> None:
        if os.geteuid() != 0:
            skip(self.id(), "needs root")
            self.skipTest("needs root")
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copy(os.environ.get("GWNODE", ROOT / ".build/release/gwnode"), self.folder / "gwnode")

    def lose_power(self, side: str) -> Figures | str:
        return Trial("holder-loses-power", side, seconds=2, with_mix=False, folder=str(self.folder / "trial")).run()

    def test_both_sides_lose_streams_with_their_holder_and_serve_again(self) -> None:
        for side in ("gwnode", TUNED_SIDE):
            figures = self.lose_power(side)
            assert isinstance(figures, Figures), figures
            assert 0 < figures.cut <= STREAMS, figures
            assert figures.failed < figures.requests, figures
            assert (figures.untruths is None) == (side == TUNED_SIDE), figures

    def test_a_side_that_does_not_start_has_no_figures(self) -> None:
        shutil.copy("/bin/false", self.folder / "gwnode")
        assert "exits with 1" in str(self.lose_power("gwnode"))
