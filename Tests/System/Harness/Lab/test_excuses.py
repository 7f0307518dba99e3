"""The table of excuses. Each period lasts from second 100 to 102, unless a test says otherwise."""

import unittest

from lab.mix.excuses import Cause, Excuses
from lab.mix.results import Entry, Kind, Outcome

RESET = (Outcome.FAILED, repr(ConnectionResetError()))
CLOSE = (Outcome.CUT, repr(EOFError()))
BAD_GATEWAY = (Outcome.FAILED, repr(ConnectionError("status 502")))
TIMEOUT = (Outcome.TIMED_OUT, repr(TimeoutError()))
FAILURES = [RESET, CLOSE, BAD_GATEWAY, TIMEOUT]


def excused(cause, *, kind=Kind.TCP, connected_at=90, at=101, ended=102):
    """Returns those of FAILURES that the period excuses."""
    excuses = Excuses()
    excuses.begin(cause, 100).ended = ended
    return [
        (outcome, reason)
        for outcome, reason in FAILURES
        if not excuses.unexcused([Entry(kind, outcome, at, 0, reason, connected_at)])
    ]


class ExcusesTests(unittest.TestCase):
    def test_a_tolerated_fault_excuses_nothing(self):
        for kind in Kind:
            assert excused(Cause.TOLERATED_FAULT, kind=kind, connected_at=100) == []

    def test_a_failed_holders_connections_must_be_reset(self):
        for cause in (Cause.HOLDER_KILLED, Cause.HOLDER_SILENT, Cause.OWNER_FILTERED):
            assert excused(cause) == [RESET]

    def test_a_kill_may_close_a_connection_whose_client_can_detect_the_truncation(self):
        assert excused(Cause.HOLDER_KILLED, kind=Kind.DOWNLOAD) == [RESET, CLOSE]

    def test_a_connection_that_has_just_opened_may_also_time_out(self):
        for cause in (Cause.HOLDER_KILLED, Cause.HOLDER_SILENT):
            assert excused(cause, connected_at=99.9, at=110) == [RESET, TIMEOUT]

    def test_everything_may_fail_without_a_quorum(self):
        for kind in Kind:
            assert excused(Cause.NO_QUORUM, kind=kind) == FAILURES

    def test_no_client_may_hang_without_backends(self):
        assert excused(Cause.NO_BACKENDS) == [RESET, CLOSE, BAD_GATEWAY]

    def test_a_drain_may_cut_only_streams_and_only_after_its_timeout(self):
        assert CLOSE in excused(Cause.DRAIN_OR_STOP, at=110, ended=111)
        assert excused(Cause.DRAIN_OR_STOP, at=105, ended=111) == []
        assert excused(Cause.DRAIN_OR_STOP, at=110, ended=111, kind=Kind.DOWNLOAD) == []

    def test_a_move_without_forwarding_spares_quick_and_migrating_clients(self):
        assert RESET in excused(Cause.MOVE_WITHOUT_FORWARDING, kind=Kind.DOWNLOAD)
        for kind in (Kind.NEW, Kind.IDLE_HTTPS):
            assert excused(Cause.MOVE_WITHOUT_FORWARDING, kind=kind) == []

    def test_no_excuse_reaches_beyond_its_period(self):
        for cause in Cause:
            assert excused(cause, at=99.9) == []
            assert excused(cause, connected_at=102.1, at=102.2) == []
            assert excused(cause, at=130) == []

    def test_nothing_excuses_a_repeated_post_or_a_wrong_byte(self):
        excuses = Excuses()
        for cause in Cause:
            excuses.begin(cause, 100)
        entries = [Entry(Kind.TCP, outcome, 111, 0, "", 100) for outcome in (Outcome.DUPLICATED, Outcome.CORRUPTED)]
        assert excuses.unexcused(entries) == entries
