"""Who has the address, by ARP or neighbour discovery."""
import os, socket, struct, time

from lab.network import VIP, add_machine, inside, plug_in

# Questions that are told apart: their senders' addresses differ. The mark 0 is that of `holders`.
MARKS = 120
# How long a side may take to return to one owner after a fault was repaired.
SETTLE_SECONDS = 10


class NoSingleOwner(Exception):
    """The address had no owner, or several, all over the time it was given."""

    def __init__(self, none_ms, two_ms):
        super().__init__(f"no owner for {none_ms:.0f} ms, several for {two_ms:.0f} ms")
        self.none_ms, self.two_ms = none_ms, two_ms


class ARP:
    ether_type, destination = 0x0806, b"\xff" * 6

    def __init__(self, address):
        self.address = socket.inet_aton(address)

    def question(self, hardware, mark):
        source = socket.inet_aton(f"10.78.0.{110 + mark}")
        return struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1) + hardware + source + bytes(6) + self.address

    def mark_of_answer(self, packet):
        is_answer = packet[6:8] == b"\0\2" and packet[14:18] == self.address and packet[24:27] == b"\x0a\x4e\0"
        return packet[27] - 110 if is_answer else None


class NeighbourDiscovery:
    ether_type = 0x86DD
    SOLICITATION, ADVERTISEMENT = 135, 136
    SOURCE_PREFIX = socket.inet_pton(socket.AF_INET6, "fd78::1:0")[:15]

    def __init__(self, address):
        self.address = socket.inet_pton(socket.AF_INET6, address)
        self.group = socket.inet_pton(socket.AF_INET6, "ff02::1:ff00:0")[:13] + self.address[13:]
        self.destination = b"\x33\x33" + self.group[12:]

    def question(self, hardware, mark):
        ends, body = self.SOURCE_PREFIX + bytes([mark]) + self.group, bytes(4) + self.address + b"\1\1" + hardware
        length = 4 + len(body)
        # The remainder by 0xFFFF is the one's complement sum of the 16-bit words.
        checksum = -(int.from_bytes(ends + body) + length + socket.IPPROTO_ICMPV6 + (self.SOLICITATION << 8)) % 0xFFFF
        header = struct.pack("!IHBB", 6 << 28, length, socket.IPPROTO_ICMPV6, 255) + ends
        return header + struct.pack("!BBH", self.SOLICITATION, 0, checksum) + body

    def mark_of_answer(self, packet):
        is_answer = packet[6] == socket.IPPROTO_ICMPV6 and packet[40] == self.ADVERTISEMENT and packet[48:64] == self.address
        return packet[39] if is_answer and packet[24:39] == self.SOURCE_PREFIX else None


class Observer:
    """Asks on a machine of its own, and counts the questions that two machines answer."""

    def __init__(self, lab, address=VIP, marks=MARKS):
        """Each mark takes a place in the kernel's table of neighbours, whose limit all namespaces share."""
        self.lab, self.marks = lab, marks
        self.protocol = NeighbourDiscovery(address) if ":" in address else ARP(address)
        # The observer has a machine of its own: the answers to it must not teach the client where the address is.
        if not os.path.exists("/run/netns/watch"):
            add_machine("watch")
            plug_in("watch")
        self.socket = inside("watch", lambda: socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK, 0))
        self.socket.bind(("eth0", self.protocol.ether_type))
        self.own = self.socket.getsockname()[4]
        self.owner = None
        self.begin()

    def begin(self):
        """Forgets former questions."""
        self.mark, self.doubles, self.answered = 0, 0, [set() for _ in range(self.marks)]

    def ask_once_more(self):
        self.mark = self.mark % (self.marks - 1) + 1
        self.answered[self.mark] = set()
        try:
            self.ask(self.mark)
        except OSError:
            pass

    def listen(self):
        for hardware, mark in self.answers():
            if 0 < mark < self.marks:
                self.answered[mark].add(hardware)
                self.doubles += len(self.answered[mark]) == 2
                self.owner = self.lab.hardware.get(hardware)

    def ask(self, mark):
        packet = self.protocol.question(self.own, mark)
        self.socket.sendto(packet, ("eth0", self.protocol.ether_type, 0, 0, self.protocol.destination))

    def answers(self):
        while True:
            try:
                packet, (*_, hardware) = self.socket.recvfrom(128)
            except BlockingIOError:
                return
            if (mark := self.protocol.mark_of_answer(packet)) is not None:
                yield hardware, mark

    def holders(self, seconds=0.02):
        """The machines that answer one question within this time."""
        list(self.answers())
        self.ask(0)
        time.sleep(seconds)
        return {self.lab.hardware.get(hardware) for hardware, mark in self.answers() if mark == 0}

    def find_owner(self):
        """The machine that alone answers for the address."""
        start = before = time.monotonic()
        none_ms = two_ms = 0
        while before - start < SETTLE_SECONDS:
            owners = self.holders()
            if len(owners) == 1:
                self.owner = owners.pop()
                return self.owner
            now = time.monotonic()
            if owners:
                two_ms += (now - before) * 1000
            else:
                none_ms += (now - before) * 1000
            before = now
        raise NoSingleOwner(none_ms, two_ms)
