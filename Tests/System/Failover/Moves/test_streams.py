"""Whether the rules for streams find what they are there for: python3 test_streams.py"""

import unittest

from streams import Stream, content


class Rules(unittest.TestCase):
    def setUp(self):
        self.stream = Stream(7, None, 0)
        self.sender, self.receiver = self.stream.client, self.stream.backend
        self.sender.sent = 100
        self.data = content(self.sender.name, 0, 100)

    def test_an_intact_stream_is_no_problem(self):
        self.sender.has_closed = True
        for part in (self.data[:1], self.data[1:53], self.data[53:], b""):
            assert self.receiver.is_waiting
            assert self.receiver.receive(part) is None
        assert not self.receiver.is_waiting

    def test_a_lost_byte(self):
        assert self.receiver.receive(self.data[:30] + self.data[31:])

    def test_doubled_bytes(self):
        assert self.receiver.receive(self.data[:48]) is None
        assert self.receiver.receive(self.data[24:48])

    def test_bytes_of_another_stream(self):
        assert self.receiver.receive(content(Stream(8, None, 0).client.name, 0, 100))

    def test_a_truncated_stream(self):
        self.sender.has_closed = True
        assert self.receiver.receive(self.data[:99]) is None
        assert self.receiver.receive(b"")

    def test_a_fin_that_was_not_sent(self):
        assert self.receiver.receive(self.data) is None
        assert self.receiver.receive(b"")

    def test_a_reset_is_due_at_the_other_end(self):
        self.receiver.is_reset = True
        assert self.sender.is_waiting


if __name__ == "__main__":
    unittest.main()
