"""Clients whose TLS ends at the gateway: HTTP/1.1, HTTP/2, and byte streams over wss: and TCP."""

import asyncio
import contextlib
import itertools
import socket
import ssl
import struct

import hpack
from load import SILENCE_SECONDS, Client
from streams import SWITCHED, content, limit_buffers

HTTPS_PORT, TCP_PORTS = 8443, {4: 8404, 6: 8406}
ECHO_BACKENDS = {4: ("10.78.0.254", 9014), 6: ("fd78::fe", 9016)}
# TLS 1.2 is offered with one of these ciphers. None stands for TLS 1.3.
CIPHERS = [None, None, "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"]
HANDSHAKE_SECONDS = 3
TCP_ESTABLISHED = 1


def family_of(address):
    return 6 if ":" in address else 4


class Connection:
    """A TLS connection, with the times at which it was opened and at which its kernel learned of the end."""

    def __init__(self, client, end, close):
        self.client, self.end, self.close = client, end, close
        self.opened_at, self.ended_at = client.load.clock.now, None
        self.port, self.version = end.getsockname()[1], client.context.maximum_version.name

    def __str__(self):
        client = self.client
        return (
            f"{client.kind}, {client.temper.name}, {self.version}, {client.space}, {client.address}, port {self.port}"
        )

    def is_open(self):
        if self.ended_at is None and (
            self.end.fileno() < 0 or self.end.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 1)[0] != TCP_ESTABLISHED
        ):
            self.ended_at = self.client.load.clock.now
        return self.ended_at is None


class HTTPSClient(Client):
    kind, protocol = "https", "http/1.1"

    def __init__(self, secure, temper, space, address, dice):
        super().__init__(secure.load, temper, space, address, dice)
        self.secure, self.port, self.tls = secure, HTTPS_PORT, None
        self.context = ssl.create_default_context(cafile=secure.certificate)
        self.context.set_alpn_protocols([self.protocol])
        self.context.maximum_version = ssl.TLSVersion.TLSv1_3
        if cipher := dice.choice(CIPHERS):
            self.context.maximum_version = ssl.TLSVersion.TLSv1_2
            self.context.set_ciphers(cipher)

    @property
    def rests(self):
        """The other nodes count only the connections that they could rebuild."""
        return False

    async def connect(self):
        self.waiting_since = self.load.clock.now
        if self.tls:
            self.tls.close()
        while True:
            end = self.load.lab_socket(self.space, self.address)
            limit_buffers(end)
            close = end.close
            try:
                async with asyncio.timeout(HANDSHAKE_SECONDS):
                    await asyncio.get_running_loop().sock_connect(end, (self.address, self.port))
                    self.reader, self.writer = await asyncio.open_connection(sock=end)
                    close = self.writer.transport.abort
                    await self.writer.start_tls(self.context, server_hostname="moves")
                    await self.begin()
                    self.tls = Connection(self, end, close)
                break
            except (OSError, asyncio.IncompleteReadError):
                close()
                await asyncio.sleep(0.02)
        self.secure.connections.append(self.tls)
        self.waiting_since = None
        self.connection, self.connected_at = next(self.load.connections), self.load.clock.now

    async def begin(self):
        """Sends what precedes the first request."""

    async def pause(self):
        await super().pause()
        if not self.tls.is_open():
            raise ConnectionResetError

    async def exchange(self):
        try:
            await super().exchange()
        except (asyncio.IncompleteReadError, ConnectionError) as end:
            # After `Connection: close`, a client knows that its further requests were not read.
            if self.load.history.open.get(self.connection) and not isinstance(end, ConnectionAbortedError):
                self.secure.failures.append(f"a request failed with {end!r} ({self.tls})")
            raise


DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS, INITIAL_WINDOW_SIZE, REFUSED_STREAM = 4, 4, 7


class HTTP2Client(HTTPSClient):
    """Sends requests on concurrent streams, and repeats those of which the gateway says that it has not read them."""

    kind = protocol = "h2"

    def send(self, kind, flags, stream, payload=b""):
        self.writer.write(len(payload).to_bytes(3) + struct.pack("!BBI", kind, flags, stream) + payload)

    async def begin(self):
        self.encoder, self.decoder, self.numbers = hpack.Encoder(), hpack.Decoder(), itertools.count(1, 2)
        self.streams, self.is_going_away = {}, False
        self.writer.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(SETTINGS, 0, 0, struct.pack("!HI", INITIAL_WINDOW_SIZE, 1 << 30))
        self.send(WINDOW_UPDATE, 0, 0, (1 << 30).to_bytes(4))

    async def run(self):
        self.unsent = []
        while True:
            await self.connect()
            try:
                async with asyncio.TaskGroup() as tasks:
                    self.is_quiet = asyncio.Event()
                    tasks.create_task(self.ask())
                    while self.streams or not self.is_going_away:
                        self.handle(*await self.read_frame())
                    raise ConnectionAbortedError
            except* (asyncio.IncompleteReadError, ConnectionError) as ends:
                for request, _, _ in self.streams.values():
                    self.load.history.end(request.connection)
                    self.secure.failures.append(f"a request failed with {ends.exceptions[0]!r} ({self.tls})")
            self.waiting_since = self.connection = None

    async def ask(self):
        while True:
            if not self.unsent:
                await self.pause()
                if self.is_going_away:
                    return
                self.bell = self.load.bell
                self.unsent = [self.request() for _ in range(self.dice.randint(*self.temper.at_once))]
                for request in self.unsent:
                    # The history expects the answers of a connection in order.
                    request.connection = next(self.load.connections)
                    self.load.history.ask(request)
            while self.unsent and not self.is_going_away:
                self.open_stream(self.unsent.pop())
            self.waiting_since = self.load.clock.now
            self.is_quiet.clear()
            await self.is_quiet.wait()

    def open_stream(self, request):
        stream = next(self.numbers)
        self.streams[stream] = (request, {}, bytearray())
        head = {":method": request.method, ":scheme": "https", ":authority": "moves", ":path": request.path}
        self.send(HEADERS, END_HEADERS, stream, self.encoder.encode(head | {"content-length": request.size}))
        self.send(DATA, END_STREAM, stream, request.body)

    async def read_frame(self):
        header = await self.reader.readexactly(9)
        return *struct.unpack("!BBI", header[3:]), await self.reader.readexactly(int.from_bytes(header[:3]))

    def handle(self, kind, flags, stream, payload):
        fields = self.decoder.decode(payload) if kind == HEADERS else []
        if kind in (SETTINGS, PING) and not flags & ACK:
            self.send(kind, ACK, 0, payload if kind == PING else b"")
        elif kind == GOAWAY:
            self.is_going_away = True
            self.unsent += [self.streams.pop(s)[0] for s in list(self.streams) if s > int.from_bytes(payload[:4])]
        elif kind == RST_STREAM and stream in self.streams:
            request = self.streams.pop(stream)[0]
            if int.from_bytes(payload) == REFUSED_STREAM:
                self.unsent.append(request)
            else:
                self.load.history.end(request.connection)
                self.secure.failures.append(f"a stream was reset with {payload.hex()} ({self.tls})")
        elif kind in (HEADERS, DATA) and stream in self.streams:
            _, head, body = self.streams[stream]
            head.update(fields)
            body += payload if kind == DATA else b""
            if flags & END_STREAM:
                self.finish(*self.streams.pop(stream))
        if not self.streams:
            self.waiting_since = None
            self.is_quiet.set()

    def finish(self, request, head, body):
        if "number" in head:
            self.load.history.answer(request.connection, (int(head["client"]), int(head["number"])), bytes(body))
            self.answered = self.bell
        else:
            self.load.refusals[head[":status"]] += 1
            self.load.history.refuse(request.connection, head[":status"])


class StreamClient(HTTPSClient):
    """Sends numbered bytes through a tunnel, and compares what the backend echoes."""

    def __init__(self, kind, *arguments):
        super().__init__(*arguments)
        self.kind = kind
        if kind == "tcp":
            self.port = TCP_PORTS[family_of(self.address)]

    async def begin(self):
        if self.kind == "wss":
            head = f"GET /echo{family_of(self.address)} HTTP/1.1\r\nHost: moves\r\n"
            self.writer.write(f"{head}Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n".encode())
        else:
            self.writer.write(b"\r\n\r\n")
        if not (await self.reader.readuntil(b"\r\n\r\n")).startswith(b"HTTP/1.1 101"):
            raise ConnectionRefusedError
        self.position = 0

    async def exchange(self):
        bell, size = self.load.bell, self.dice.choice(self.temper.sizes)
        sent = content(f"s{self.connection:06x}", self.position, size)
        self.position += size
        self.writer.write(sent)
        if self.temper.halt:
            # The buffers on the way fill up meanwhile.
            self.writer.transport.pause_reading()
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self.load.wait_for_bell(bell), self.dice.uniform(*self.temper.halt))
            if not self.tls.is_open():
                raise ConnectionResetError
            self.writer.transport.resume_reading()
        self.waiting_since = self.load.clock.now
        if await self.reader.readexactly(size) != sent:
            self.load.history.problems.append(f"other bytes came back before byte {self.position} ({self.tls})")
        self.waiting_since, self.answered = None, bell


async def echo(reader, writer):
    """The backend of the tunnels. It accepts a WebSocket, or the empty head that a TCP client sends."""
    with contextlib.suppress(OSError, asyncio.IncompleteReadError, asyncio.CancelledError), contextlib.closing(writer):
        limit_buffers(writer.get_extra_info("socket"))
        await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), SILENCE_SECONDS)
        writer.write(SWITCHED)
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()
