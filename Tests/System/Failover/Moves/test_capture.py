"""The capture finds every position that carries two different bytes and every second owner, and nothing else."""

import unittest

from capture import ACK, PAGE_BYTES, PROBE, SYN, Ledger, Origin

CLIENT, GATEWAY = ("10.0.0.1", 40000), ("10.0.0.2", 443)


class LedgerTests(unittest.TestCase):
    def conflicts(self, *segments):
        ledger = Ledger({443})
        for segment in segments:
            ledger.add(*(segment if len(segment) == 5 else (GATEWAY, CLIENT, ACK, *segment)))
        return [int(conflict.split()[-1]) for conflict in ledger.conflicts]

    def test_retransmissions_may_be_cut_differently(self):
        assert self.conflicts((12, b"cd"), (10, b"abcdef"), (11, b"b"), (15, b"fg")) == []

    def test_one_other_byte_is_found_across_pages_and_wraps(self):
        assert self.conflicts((PAGE_BYTES - 2, b"abcd"), (PAGE_BYTES, b"cX")) == [PAGE_BYTES + 1]
        assert self.conflicts(((1 << 32) - 1, b"ab"), (0, b"X")) == [0]

    def test_only_a_new_connection_starts_afresh(self):
        first, second = ((CLIENT, GATEWAY, SYN, sequence, b"") for sequence in (1, 2))
        probe = (GATEWAY, CLIENT, SYN, 3, b"")
        assert self.conflicts(first, (5, b"a"), second, (5, b"b")) == []
        assert self.conflicts(first, (5, b"a"), first, probe, (5, b"b")) == [5]


class OwnerTests(unittest.TestCase):
    def reasons(self, *origins, data=b"a"):
        ledger = Ledger({443})
        for origin in origins:
            ledger.add(GATEWAY, CLIENT, ACK, 1, data, Origin(*origin))
        return [conflict.rpartition(": ")[2] for conflict in ledger.conflicts]

    def test_a_connection_may_migrate_and_return(self):
        assert self.reasons(("a", 0, (1 << 32) - 1), ("b", 0.001, 5), ("a", 1, 5)) == []

    def test_an_owner_with_an_old_state_is_found(self):
        assert self.reasons(("a", 0, 5), ("b", 1, 9), ("a", 2, 5)) == ["a lacks bytes that b has acknowledged"]

    def test_timestamps_tell_a_delayed_segment_from_a_second_owner(self):
        migration = ("a", 0, 5, (1 << 32) - 100), ("b", 1, 9, 900)
        assert self.reasons(*migration, ("a", 2, 5, 899), ("b", 2.001, 9, 1901)) == []
        assert self.reasons(*migration, ("a", 2, 5, 901)) == ["a lacks bytes that b has acknowledged"]

    def test_owners_that_take_turns_are_found(self):
        assert self.reasons(("a", 0, 5), ("b", 0.001, 5), ("a", 0.002, 5)) == ["a and b send in turns"]

    def test_probes_do_not_count(self):
        assert self.reasons(("a", 0, 5), ("b", 0.001, 0), ("a", 0.002, 5), data=PROBE) == []


if __name__ == "__main__":
    unittest.main()
