"""Captures the packets of TLS connections, and checks that no position of a stream carries two different bytes.

Two machines that sealed different records with one nonce would send them with the same sequence numbers.
"""

import collections
import json
import os
import select
import socket
import struct
import time

from link import EVERY_PROTOCOL, SOL_PACKET
from segments import parsed

PAGE_BYTES = 4096
# Of each direction. This is far more than can be unacknowledged.
MAX_PAGES = 1024
# A direction is forgotten after this long without data.
IDLE_SECONDS = 120
SYN, ACK = 0x02, 0x10
PACKET_STATISTICS, SO_RCVBUFFORCE = 6, 33


class Direction:
    """The bytes that were seen at each sequence number."""

    def __init__(self):
        self.pages, self.seen_at = {}, 0.0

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
        self.counts, self.conflicts = collections.Counter(), []

    def add(self, source, target, flags, sequence, data):
        if source[1] not in self.ports and target[1] not in self.ports:
            return
        is_clients_syn = flags & (SYN | ACK) == SYN and target[1] in self.ports
        if is_clients_syn and self.initial_sequences.get((source, target)) != sequence:
            self.initial_sequences[source, target] = sequence
            self.directions.pop((source, target), None)
            self.directions.pop((target, source), None)
        if not data:
            return
        direction = self.directions[source, target]
        direction.seen_at = time.monotonic()
        repeated, conflict = direction.add(sequence, data)
        self.counts.update({"segments": 1, "bytes": len(data), "bytes seen again": repeated})
        if conflict is not None and len(self.conflicts) < 10:
            self.conflicts.append(f"{source} sent two different bytes to {target} at sequence number {conflict}")

    def forget_idle(self, now):
        for key in [key for key, direction in self.directions.items() if now - direction.seen_at > IDLE_SECONDS]:
            del self.directions[key]


class Capture:
    """Listens on an interface in a process of its own."""

    def __init__(self, interface, ports):
        self.control, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        if os.fork() == 0:
            try:
                self.control.close()
                listen(interface, Ledger(ports), theirs)
            finally:
                os._exit(0)
        theirs.close()

    def report(self):
        """Returns the counts and the problems so far."""
        self.control.send(b"?")
        return json.loads(self.control.recv(1 << 16))


def listen(interface, ledger, control):
    packets = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, 0)
    try:
        packets.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)
    except PermissionError:
        packets.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 << 20)
    packets.bind((interface, EVERY_PROTOCOL))
    missed = 0
    while True:
        # Reading in batches saves a wakeup for each packet.
        is_asked = select.select([control], [], [], 0.01)[0]
        try:
            while True:
                if segment := parsed(packets.recv(1 << 17)):
                    source, target, tcp, _ = segment
                    ledger.add(source, target, tcp[13], int.from_bytes(tcp[4:8]), tcp[(tcp[12] >> 4) * 4 :])
        except BlockingIOError:
            pass
        if is_asked:
            if not control.recv(1):
                return
            ledger.forget_idle(time.monotonic())
            missed += struct.unpack("II", packets.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8))[1]
            problems = ledger.conflicts + [f"the capture has missed {missed} packets"] * (missed > 0)
            control.send(json.dumps([ledger.counts, problems]).encode())
