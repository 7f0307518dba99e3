"""Numbered byte streams in both directions of tunnels, and the rules for them.

Each stream must arrive intact or be reset at both ends. Both ends run in this process, so each knows what the other has
sent.
"""

import asyncio
import collections
import contextlib
import dataclasses
import itertools
import math
import random
import socket
import ssl
import struct

from load import SILENCE_SECONDS, UNKNOWN_SECONDS

CELL_BYTES = 24
# Both buffers of each end. With the kernel's own limits, megabytes would have to arrive after each event.
END_BUFFER_BYTES = 32 << 10
STALL_BYTES = 128 << 10
# A rebuilt tunnel waits 3 s for a retransmission. Idle clients send only during outages, which would lengthen their
# retransmission timeout from event to event, so they go on talking until it is down to this.
SETTLED_TIMEOUT_SECONDS = 0.5
# The other nodes know a tunnel of this age.
KNOWN_SECONDS = 0.2
BACKENDS = {4: ("10.78.0.254", 9004), 6: ("fd78::fe", 9006)}
TCP_PORTS = {4: 7004, 6: 7006}
PASSTHROUGH_PORT = 7443
ENTRANCES = ("tcp", "passthrough", "websocket")
SWITCHED = b"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"


def configuration():
    """The listeners, routes and upstreams that the gateway file needs."""
    names = {f"v{family}.test": f"streams{family}" for family in BACKENDS}
    return {
        "listeners": [
            *({"name": f"tcp{f}", "port": port, "forwardTo": f"streams{f}"} for f, port in TCP_PORTS.items()),
            {"name": "passthrough", "port": PASSTHROUGH_PORT, "forwardTo": names},
        ],
        "routes": [{"path": f"/streams{family}", "upstream": f"streams{family}"} for family in BACKENDS],
        "upstreams": [
            {
                "name": f"streams{family}",
                "backends": [f"[{host}]:{port}" if family == 6 else f"{host}:{port}"],
                "sourceAddress": "virtual",
                "closeConnectionsAfter": "never",
            }
            for family, (host, port) in BACKENDS.items()
        ],
    }


def content(name, start, size):
    """The bytes of a stream from `start` on. They name the stream, its direction and their position."""
    first, skipped = divmod(start, CELL_BYTES)
    cells = range(first, -(-(start + size) // CELL_BYTES))
    return (f"{name}.%015x\n".encode() * len(cells) % tuple(cells))[skipped : skipped + size]


def limit_buffers(connection):
    for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
        connection.setsockopt(socket.SOL_SOCKET, option, END_BUFFER_BYTES)


def retransmission_timeout(connection):
    """In seconds, from tcpi_rto."""
    return struct.unpack_from("I", connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 12), 8)[0] / 1e6


def client_hello(name):
    outgoing = ssl.MemoryBIO()
    session = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname=name)
    with contextlib.suppress(ssl.SSLWantReadError):
        session.do_handshake()
    return outgoing.read()


@dataclasses.dataclass(frozen=True)
class Pattern:
    name: str
    # The seconds between two sends of an end. If None, the client sends when the bell rings and the backend replies.
    pause: tuple | None
    sizes: tuple = (1, 100, 1000)
    # The seconds for which an end stops reading after each STALL_BYTES, so that all buffers on the way fill up.
    stall: float = 0
    # The range of seconds after which each end half-closes.
    lifetime: tuple | None = None


IDLE = Pattern("idle", None)
PATTERNS = [
    IDLE,
    Pattern("chatty", (0, 0.08)),
    Pattern("bulk", (0.02, 0.2), sizes=(20_000, 60_000)),
    Pattern("half-closing", (0, 0.1), lifetime=(0.1, 5)),
]
STALLING = Pattern("stalling", (0.05, 0.15), sizes=(100_000,), stall=3)


class End:
    """What one end of a stream has sent and received."""

    def __init__(self, name):
        self.name, self.peer = name, None
        self.sent = self.received = 0
        # A checkpoint waits for this many bytes, so the end does not stall before it has them.
        self.due = 0
        self.has_closed = self.has_eof = self.is_reset = self.is_sending = self.is_stalled = False

    def receive(self, data):
        """Returns what is wrong with the bytes, or with the EOF if there are none."""
        where = f"{self.peer.name} at byte {self.received} of {self.peer.sent}"
        if not data:
            self.has_eof = True
            is_complete = self.peer.has_closed and self.received == self.peer.sent
            return None if is_complete else f"{where} ends in a FIN that its sender did not send there"
        expected = content(self.peer.name, self.received, len(data))
        self.received += len(data)
        if data == expected and self.received <= self.peer.sent:
            return None
        place = next((i for i, (a, b) in enumerate(zip(data, expected, strict=True)) if a != b), 0)
        return f"{where} has other bytes {place} bytes later: {data[place : place + 2 * CELL_BYTES]!r}"

    @property
    def is_over(self):
        return self.is_reset or (self.has_closed and self.has_eof)

    @property
    def is_waiting(self):
        """Whether bytes, a FIN or a reset are due at this end."""
        if self.is_over:
            return False
        return self.peer.is_reset or self.received < self.peer.sent or (self.peer.has_closed and not self.has_eof)


class Stream:
    def __init__(self, number, client, now):
        self.number, self.owner, self.connected_at = number, client, now
        self.client, self.backend = End(f"c{number:06x}"), End(f"b{number:06x}")
        self.client.peer, self.backend.peer = self.backend, self.client
        # The time at which the backend learned which stream this is.
        self.established_at = None
        self.sockets = []
        self.progress, self.progress_at = None, now

    @property
    def was_reset(self):
        return self.client.is_reset or self.backend.is_reset

    @property
    def is_full(self):
        """Whether a stalled reader has made its sender block."""
        return any(end.is_stalled and end.peer.is_sending for end in (self.client, self.backend))

    def __str__(self):
        ends = "; ".join(
            f"{end.name} sent {end.sent}, got {end.received}{', was reset' * end.is_reset}"
            for end in (self.client, self.backend)
        )
        return f"stream {self.number} ({self.owner}): {ends}"


class Client:
    """Keeps one stream open, and opens another when that has ended."""

    def __init__(self, streams, pattern, entrance, space, address):
        self.streams, self.pattern, self.entrance = streams, pattern, entrance
        self.space, self.address, self.port = space, address, None
        self.stream = None

    def __str__(self):
        return f"{self.pattern.name}, {self.entrance}, {self.space}, {self.address}, port {self.port}"

    async def run(self):
        load = self.streams.load
        while True:
            with load.lab_socket(self.space, self.address) as connection:
                limit_buffers(connection)
                try:
                    async with asyncio.timeout(5):
                        await self.open(connection)
                except OSError:
                    await asyncio.sleep(0.02)
                    continue
                self.port = connection.getsockname()[1]
                self.stream = self.streams.add(self)
                await self.streams.carry(self.stream, self.stream.client, connection)

    async def open(self, connection):
        loop, family = asyncio.get_running_loop(), 6 if ":" in self.address else 4
        ports = {"tcp": TCP_PORTS[family], "passthrough": PASSTHROUGH_PORT, "websocket": self.streams.load.port}
        await loop.sock_connect(connection, (self.address, ports[self.entrance]))
        if self.entrance == "passthrough":
            await loop.sock_sendall(connection, client_hello(f"v{family}.test"))
        if self.entrance == "websocket":
            head = f"GET /streams{family} HTTP/1.1\r\nHost: moves\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
            await loop.sock_sendall(connection, head.encode())
            if not (await read_through(connection, b"\r\n\r\n")).startswith(b"HTTP/1.1 101"):
                raise ConnectionRefusedError


async def read_exactly(connection, count):
    data = b""
    while len(data) < count:
        if not (part := await asyncio.get_running_loop().sock_recv(connection, count - len(data))):
            raise ConnectionResetError
        data += part
    return data


async def read_through(connection, end):
    data = b""
    while not data.endswith(end):
        data += await read_exactly(connection, 1)
    return data


class Streams:
    """The clients and backends of all streams. They run on the thread of `load`, and follow its bell."""

    def __init__(self, load, seed, spaces, addresses):
        self.load, self.dice, self.numbers = load, random.Random(f"{seed} streams"), itertools.count(1)
        self.open, self.counts = {}, collections.Counter()
        # The time until which the latest event may have moved an address.
        self.moving_until = -math.inf
        spaces = itertools.cycle(spaces)
        entrances = itertools.cycle(ENTRANCES)
        patterns = [IDLE] * 3 + PATTERNS + [STALLING]
        self.clients = [
            Client(self, pattern, next(entrances), next(spaces), address)
            for address in addresses
            for pattern in patterns
        ]

    async def run(self):
        async with asyncio.TaskGroup() as tasks:
            for family, address in BACKENDS.items():
                listener = socket.create_server(address, family=socket.AF_INET if family == 4 else socket.AF_INET6)
                listener.settimeout(0)
                limit_buffers(listener)
                tasks.create_task(self.accept(listener, tasks))
            for client in self.clients:
                tasks.create_task(client.run())
            while True:
                self.watch()
                await asyncio.sleep(0.05)

    @contextlib.contextmanager
    def moving(self):
        self.moving_until = math.inf
        yield
        self.moving_until = self.load.clock.now

    def add(self, client):
        stream = Stream(next(self.numbers), client, self.load.clock.now)
        self.open[stream.number] = stream
        return stream

    async def accept(self, listener, tasks):
        while True:
            connection, (source, *_) = await asyncio.get_running_loop().sock_accept(listener)
            tasks.create_task(self.serve(connection, source))

    async def serve(self, connection, source):
        with connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                stream = await self.identify(connection)
            except OSError:
                return
            if stream is None:
                return
            if source != stream.owner.address:
                if stream.connected_at <= self.moving_until:
                    # The manual promises no failover for a tunnel whose address has left before it opens.
                    self.counts["opened on a previous holder"] += 1
                    self.abandon(stream)
                    return
                self.load.history.problems.append(f"{stream} came to the backend from {source}")
            stream.established_at = self.load.clock.now
            await self.carry(stream, stream.backend, connection)

    async def identify(self, connection):
        """Skips what opened the tunnel, and reads the number of the stream."""
        first = await read_exactly(connection, 1)
        if first == b"\x16":
            await read_exactly(connection, int.from_bytes((await read_exactly(connection, 4))[2:]))
        elif first == b"G":
            await read_through(connection, b"\r\n\r\n")
            await asyncio.get_running_loop().sock_sendall(connection, SWITCHED)
        return self.open.get(int((await read_through(connection, b"\n")).strip(b"#\n")))

    async def carry(self, stream, end, connection):
        stream.sockets.append(connection)
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self.read(stream, end, connection))
                tasks.create_task(self.write(stream, end, connection))
        except* OSError:
            end.is_reset = True

    async def send(self, stream, end, connection):
        size = self.dice.choice(stream.owner.pattern.sizes)
        end.sent += size
        data = content(end.name, end.sent - size, size)
        end.is_sending = True
        await asyncio.get_running_loop().sock_sendall(connection, data)
        end.is_sending = False

    async def write(self, stream, end, connection):
        pattern = stream.owner.pattern
        if end is stream.client:
            await asyncio.get_running_loop().sock_sendall(connection, f"#{stream.number}\n".encode())
        if pattern is IDLE:
            while end is stream.client:
                bell = self.load.bell
                await self.send(stream, end, connection)
                await self.load.wait_for_bell(bell)
            return
        until = self.load.clock.now + (self.dice.uniform(*pattern.lifetime) if pattern.lifetime else float("inf"))
        while self.load.clock.now < until:
            await self.send(stream, end, connection)
            await asyncio.sleep(self.dice.uniform(*pattern.pause))
        end.has_closed = True
        connection.shutdown(socket.SHUT_WR)

    async def read(self, stream, end, connection):
        pattern = stream.owner.pattern
        while not end.has_eof:
            before = end.received
            data = await asyncio.get_running_loop().sock_recv(connection, 1 << 18)
            if not data and not end.has_closed:
                # A receive sees an EOF after a send has taken the error of a reset. This call then fails.
                connection.getpeername()
            if end.is_reset:
                raise ConnectionAbortedError
            if problem := end.receive(data):
                self.load.history.problems.append(f"{problem}; {stream}")
                raise ConnectionAbortedError
            self.counts["bytes"] += len(data)
            has_turn = pattern is IDLE and not end.is_waiting
            if has_turn and (end is stream.backend or retransmission_timeout(connection) > SETTLED_TIMEOUT_SECONDS):
                await self.send(stream, end, connection)
            if before // STALL_BYTES != end.received // STALL_BYTES:
                await self.stall(end, pattern.stall)

    async def stall(self, end, seconds):
        until = self.load.clock.now + seconds
        end.is_stalled = True
        while self.load.clock.now < until and end.received >= end.due and not end.peer.is_reset:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
        end.is_stalled = False

    def watch(self):
        now = self.load.clock.now
        for stream in list(self.open.values()):
            ends = (stream.client, stream.backend)
            if stream.client.is_over and (stream.backend.is_over or stream.established_at is None):
                self.counts["reset" if stream.was_reset else "complete"] += 1
                del self.open[stream.number]
                continue
            progress = [end.received if end.is_waiting else None for end in ends]
            if progress != stream.progress or progress == [None, None]:
                stream.progress, stream.progress_at = progress, now
            elif now - stream.progress_at > SILENCE_SECONDS:
                self.judge_silence(stream)

    def judge_silence(self, stream):
        is_established = stream.established_at is not None
        began = stream.established_at if is_established else stream.connected_at
        grace = KNOWN_SECONDS if is_established else UNKNOWN_SECONDS
        silences = self.load.earlier_silences[stream.owner.address] + [self.load.silences[stream.owner.address]]
        if any(since - grace < began < until for since, until in silences):
            self.counts["too young when their machine fell silent"] += 1
        else:
            self.load.history.problems.append(f"{stream} hangs since {SILENCE_SECONDS} s")
        self.abandon(stream)

    def abandon(self, stream):
        del self.open[stream.number]
        for end in (stream.client, stream.backend):
            end.is_reset = True
        for connection in stream.sockets:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def established(self, addresses):
        """The streams to these addresses that the other nodes have had time to learn of."""
        limit = self.load.clock.now - UNKNOWN_SECONDS
        streams = [client.stream for client in self.clients if client.address in addresses and client.stream]
        return [s for s in streams if (s.established_at or limit) < limit and not s.client.is_over and not s.was_reset]

    def checkpoint(self):
        """Returns a function that says whether all that was sent by now has arrived, or was cut by resets."""
        marks = [(end, end.peer.sent, s) for s in list(self.open.values()) for end in (s.client, s.backend)]
        for end, sent, _ in marks:
            end.due = sent

        def has_arrived(end, sent, stream):
            if stream.number not in self.open or end.is_over:
                return True
            return end.received >= sent and not end.peer.is_reset

        def is_quiet(client):
            return client.stream and not any(
                e.is_waiting or e.is_reset for e in (client.stream.client, client.stream.backend)
            )

        return lambda: (
            all(has_arrived(*mark) for mark in marks)
            and all(is_quiet(client) for client in self.clients if client.pattern is IDLE)
        )
