"""Captures the packets of connections, and checks that each has one owner and each position of a stream one byte.

Two machines that sealed different records with one nonce would send them with the same sequence numbers. Any machine
may send from a virtual address, because a connection stays with its owner when the address moves.
"""

import collections
import json
import os
import select
import socket
import struct
import time
from typing import NamedTuple

from link import EVERY_PROTOCOL, SOL_PACKET
from segments import parsed

PAGE_BYTES = 4096
# Of each direction. This is far more than can be unacknowledged.
MAX_PAGES = 1024
# A direction is forgotten after this long without data.
IDLE_SECONDS = 120
SYN, ACK = 0x02, 0x10
PACKET_STATISTICS, SO_RCVBUFFORCE, SO_TIMESTAMP = 6, 33, 29
# A connection cannot migrate to another machine and back in less time, because that takes two moves.
RETURN_SECONDS = 0.02
# A new holder sends this at a position that the other end already has, to learn its sequence numbers.
PROBE = b"\0"
# Linux starts the options of an established connection with two NOPs and the timestamps.
TIMESTAMP_OPTION = b"\x01\x01\x08\x0a"


class Origin(NamedTuple):
    """Which machine sent a segment, when, and with which acknowledgment number."""

    hardware: str
    at: float
    acknowledged: int
    tsval: int | None = None
    """The sender's TCP timestamp, in milliseconds."""


class Report(NamedTuple):
    counts: dict[str, int]
    problems: list[str]
    last_data_at: dict[str, float]
    """By hardware address, the time of day at which a machine last sent data."""


def precedes(first, second):
    return 0 < (second - first) % (1 << 32) < 1 << 31


class Senders:
    """The machines that have sent data on one connection."""

    def __init__(self):
        self.latest, self.sent_at = None, {}
        self.first_tsval = None

    def is_delayed(self, origin):
        """Whether the previous owner's TCP sent the segment before the current owner's first one.

        After a lost carrier, segments can wait for ARP in the neighbour queue until their connection has migrated.
        The timestamp clock migrates too, so whatever a second owner sent afterwards would have a later timestamp.
        """
        if None in (origin.tsval, self.first_tsval) or origin.hardware == self.latest.hardware:
            return False
        return precedes(origin.tsval, self.first_tsval)

    def add(self, origin):
        """Returns why two machines must be serving the connection, if so."""
        latest, sent_at = self.latest, self.sent_at.get(origin.hardware)
        self.latest, self.sent_at[origin.hardware] = origin, origin.at
        if latest is None or latest.hardware == origin.hardware:
            return None
        self.first_tsval = origin.tsval
        if precedes(origin.acknowledged, latest.acknowledged):
            return f"{origin.hardware} lacks bytes that {latest.hardware} has acknowledged"
        if sent_at is not None and origin.at - sent_at < RETURN_SECONDS:
            return f"{origin.hardware} and {latest.hardware} send in turns"
        return None


class Direction:
    """The bytes that were seen at each sequence number."""

    def __init__(self):
        self.pages, self.seen_at, self.senders = {}, 0.0, Senders()

    def add(self, sequence, data):
        """Returns how many of the bytes were seen before, and the first position that had another byte, if any."""
        repeated, conflict = 0, None
        while data:
            number, start = divmod(sequence, PAGE_BYTES)
            piece, data = data[: PAGE_BYTES - start], data[PAGE_BYTES - start :]
            content, known = self.pages.get(number) or (bytearray(PAGE_BYTES), 0)
            mask = ((1 << len(piece)) - 1) << start
            repeated += (known & mask).bit_count()
            if known & mask and content[start : start + len(piece)] != piece and conflict is None:
                differing = (i for i, byte in enumerate(piece, start) if known >> i & 1 and content[i] != byte)
                conflict = next((number * PAGE_BYTES + i for i in differing), None)
            content[start : start + len(piece)] = piece
            self.pages[number] = (content, known | mask)
            if len(self.pages) > MAX_PAGES:
                del self.pages[next(iter(self.pages))]
            sequence = (sequence + len(piece)) % (1 << 32)
        return repeated, conflict


class Ledger:
    """Both directions of all connections to `ports`."""

    def __init__(self, ports):
        self.ports, self.directions, self.initial_sequences = ports, collections.defaultdict(Direction), {}
        self.counts, self.conflicts, self.last_data_at = collections.Counter(), [], {}

    def add(self, source, target, flags, sequence, data, origin=None):  # noqa: PLR0913, PLR0917
        """Only segments that a gateway has sent have an `origin`."""
        if source[1] not in self.ports and target[1] not in self.ports:
            return
        is_clients_syn = flags & (SYN | ACK) == SYN and target[1] in self.ports
        if is_clients_syn and self.initial_sequences.get((source, target)) != sequence:
            self.initial_sequences[source, target] = sequence
            self.directions.pop((source, target), None)
            self.directions.pop((target, source), None)
        if not data or (origin and data == PROBE):
            return
        direction = self.directions[source, target]
        direction.seen_at = time.monotonic()
        repeated, conflict = direction.add(sequence, data)
        self.counts.update({"segments": 1, "bytes": len(data), "bytes seen again": repeated})
        if conflict is not None:
            self.conflicts.append(f"{source} sent two different bytes to {target} at sequence number {conflict}")
        if origin and direction.senders.is_delayed(origin):
            self.counts["delayed segments"] += 1
        elif origin:
            self.last_data_at[origin.hardware] = origin.at
            senders = direction.senders
            self.counts["changes of owner"] += bool(senders.latest and senders.latest.hardware != origin.hardware)
            if reason := senders.add(origin):
                clock = time.strftime("%H:%M:%S", time.gmtime(origin.at))
                self.conflicts.append(f"at {clock}, two machines serve {source} to {target}: {reason}")
        del self.conflicts[10:]

    def forget_idle(self, now):
        for key in [key for key, direction in self.directions.items() if now - direction.seen_at > IDLE_SECONDS]:
            del self.directions[key]


class Capture:
    """Listens on an interface in a process of its own. The gateways send from `addresses`."""

    def __init__(self, interface, ports, addresses):
        self.control, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        if os.fork() == 0:
            try:
                self.control.close()
                listen(interface, Ledger(ports), addresses, theirs)
            finally:
                os._exit(0)
        theirs.close()

    def report(self):
        self.control.send(b"?")
        return Report(*json.loads(self.control.recv(1 << 16)))


def record(ledger, addresses, frame, timestamp):
    if segment := parsed(frame):
        source, target, tcp, _ = segment
        sequence, acknowledged = struct.unpack_from("!II", tcp, 4)
        seconds, microseconds = struct.unpack("ll", timestamp)
        header_size = (tcp[12] >> 4) * 4
        options, data = tcp[20:header_size], tcp[header_size:]
        tsval = int.from_bytes(options[4:8]) if options.startswith(TIMESTAMP_OPTION) else None
        origin = Origin(frame[6:12].hex(":"), seconds + microseconds / 1e6, acknowledged, tsval)
        ledger.add(source, target, tcp[13], sequence, data, origin if source[0] in addresses else None)


def listen(interface, ledger, addresses, control):
    packets = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)
    try:
        packets.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
    except PermissionError:
        packets.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 20)
    packets.setsockopt(socket.SOL_SOCKET, SO_TIMESTAMP, 1)
    packets.bind((interface, EVERY_PROTOCOL))
    missed = 0
    while True:
        # Reading in batches saves a wakeup for each packet.
        is_asked = select.select([control], [], [], 0.01)[0]
        try:
            while True:
                frame, [(_, _, timestamp)], *_ = packets.recvmsg(1 << 17, 64)
                record(ledger, addresses, frame, timestamp)
        except BlockingIOError:
            pass
        if is_asked:
            if not control.recv(1):
                return
            ledger.forget_idle(time.monotonic())
            missed += struct.unpack("II", packets.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))[1]
            problems = ledger.conflicts + [f"the capture has missed {missed} packets"] * (missed > 0)
            control.send(json.dumps(Report(ledger.counts, problems, ledger.last_data_at)).encode())
