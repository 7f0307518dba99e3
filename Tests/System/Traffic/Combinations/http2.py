"""Either end of an HTTP/2 connection. It keeps the default stream window, so a slow reader holds up the gateway."""

import asyncio
import contextlib
import struct

import hpack
from findings import report
from peers import CUT, HOST, as_head, spawn

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, ACK, END_HEADERS = 1, 1, 4
HEADER_TABLE_SIZE, INITIAL_WINDOW_SIZE, ENABLE_CONNECT_PROTOCOL = 1, 4, 8
INTERNAL_ERROR, REFUSED_STREAM, CANCEL = 2, 7, 8
DEFAULT_WINDOW, MAX_FRAME_BYTES = 65535, 16384


class HTTP2:
    """With `serve`, which is called for each new stream, this is the server's end."""

    def __init__(self, reader, writer, serve=None):
        self.reader, self.writer, self.serve = reader, writer, serve
        self.streams, self.last_stream, self.is_open = {}, -1, True
        self.encoder, self.decoder = hpack.Encoder(), hpack.Decoder()
        self.window = self.initial_window = DEFAULT_WINDOW
        self.changed, self.settled = asyncio.Event(), asyncio.Event()
        self.scheme = "https" if writer.get_extra_info("ssl_object") else "http"
        if not serve:
            writer.write(PREFACE)
        self.write(SETTINGS, 0, 0, struct.pack(">HI", ENABLE_CONNECT_PROTOCOL, 1) if serve else b"")
        self.write(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30))

    def write(self, kind, flags, number, payload):
        if not self.writer.is_closing():
            self.writer.write(struct.pack(">IBI", len(payload) << 8 | kind, flags, number) + payload)

    def open_stream(self):
        return Stream(self, self.last_stream + 2)

    async def run(self):
        with contextlib.suppress(*CUT):
            if self.serve:
                await self.reader.readexactly(len(PREFACE))
            while True:
                length_and_kind, flags, number = struct.unpack(">IBI", await self.reader.readexactly(9))
                kind, payload = length_and_kind & 255, await self.reader.readexactly(length_and_kind >> 8)
                if number:
                    self.handle_stream_frame(kind, flags, number, payload)
                else:
                    self.handle_connection_frame(kind, flags, payload)
                self.changed.set()
        self.is_open = False
        self.settled.set()
        self.writer.transport.abort()
        for stream in self.streams.values():
            stream.fail("connection closed")

    def handle_stream_frame(self, kind, flags, number, payload):
        if kind == HEADERS and self.serve and number > self.last_stream:
            spawn(self.serve(Stream(self, number)))
        if not (stream := self.streams.get(number)):
            return
        if kind in (DATA, HEADERS):
            stream.receive(kind, flags, payload)
        elif kind == RST_STREAM:
            stream.fail(f"RST_STREAM {int.from_bytes(payload)}")
        elif kind == WINDOW_UPDATE:
            stream.window += int.from_bytes(payload)

    def handle_connection_frame(self, kind, flags, payload):
        if kind == SETTINGS and not flags:
            settings = dict(struct.iter_unpack(">HI", payload))
            self.initial_window = settings.get(INITIAL_WINDOW_SIZE, self.initial_window)
            self.encoder.header_table_size = min(4096, settings.get(HEADER_TABLE_SIZE, self.encoder.header_table_size))
            self.write(SETTINGS, ACK, 0, b"")
            self.settled.set()
        elif kind == PING and not flags:
            self.write(PING, ACK, 0, payload)
        elif kind == GOAWAY:
            self.is_open = False
            if code := int.from_bytes(payload[4:8]):
                report(f"GOAWAY {code} to a {'backend' if self.serve else 'client'}: {payload[8:]}")
        elif kind == WINDOW_UPDATE:
            self.window += int.from_bytes(payload)


class Stream:
    def __init__(self, connection, number):
        self.connection, self.number = connection, number
        self.received, self.trailers = asyncio.Queue(), {}
        self.window, self.receive_window = 0, DEFAULT_WINDOW
        self.failure, self.has_ended = None, False
        connection.streams[number], connection.last_stream = self, number

    def receive(self, kind, flags, payload):
        if kind == DATA:
            self.receive_window -= len(payload)
        if self.receive_window < 0 or len(payload) > MAX_FRAME_BYTES or self.has_ended:
            report("an HTTP/2 frame exceeds its window or size, or follows the end of its stream")
        self.received.put_nowait(payload if kind == DATA else as_head(self.connection.decoder.decode(payload)))
        if flags & END_STREAM:
            self.has_ended = True
            self.received.put_nowait(None)

    def fail(self, reason):
        self.failure = reason
        self.received.put_nowait(ConnectionResetError(reason))
        self.connection.changed.set()

    async def next_item(self):
        if isinstance(item := await self.received.get(), Exception):
            raise item
        return item

    async def head(self):
        head = await self.next_item()
        assert isinstance(head, dict), "a stream lacks its head"
        return head

    async def body(self, head, *, is_empty=False):
        count = 0
        while (item := await self.next_item()) is not None:
            if isinstance(item, dict):
                self.trailers = item
            elif item:
                count += len(item)
                self.receive_window += len(item)
                if not self.has_ended and not self.failure:
                    self.write(WINDOW_UPDATE, 0, struct.pack(">I", len(item)))
                yield item
        announced = 0 if is_empty else int(head.get("content-length", count))
        assert count == announced, "a stream ends at another length than announced"

    def require_open(self):
        if self.failure:
            raise ConnectionResetError(self.failure)

    def write(self, kind, flags, payload):
        self.require_open()
        self.connection.write(kind, flags, self.number, payload)

    def start(self, head, *, ends=False, **_):
        # Encoding changes the connection's table, so a head that has been encoded must also be sent.
        self.require_open()
        if ":method" in head:
            head = {":scheme": self.connection.scheme, ":authority": HOST} | head
        block = self.connection.encoder.encode(head, huffman=False)
        self.write(HEADERS, END_HEADERS | (END_STREAM if ends else 0), block)

    async def send(self, data):
        connection = self.connection
        while data:
            self.require_open()
            count = min(len(data), MAX_FRAME_BYTES, connection.window, connection.initial_window + self.window)
            if count <= 0:
                connection.changed.clear()
                await connection.changed.wait()
                continue
            self.write(DATA, 0, data[:count])
            data = data[count:]
            self.window -= count
            connection.window -= count

    def end(self, trailers):
        if trailers:
            self.start(trailers, ends=True)
        else:
            self.write(DATA, END_STREAM, b"")

    def reset(self, code):
        if not self.failure:
            self.write(RST_STREAM, 0, struct.pack(">I", code))
            self.fail("aborted")

    def abort(self, **_):
        self.reset(INTERNAL_ERROR if self.connection.serve else CANCEL)

    def drop_request(self):
        self.reset(REFUSED_STREAM)
