"""Sends requests with HTTP/2."""

import asyncio
import time
from collections.abc import Callable

import h2.connection
import h2.errors
import h2.events

from lab.mix.http1 import Streams, Target
from lab.mix.messages import SERVER_NAME, Request

GOAWAY = 7


class UnprocessedError(Exception):
    """The server guarantees that it has not processed the request (RFC 9113, section 8.7)."""


class Connection:
    def __init__(self, streams: Streams, on_end: Callable[[str, bool], None]) -> None:
        (self.reader, self.writer, self.port), self.on_end = streams, on_end
        # None ends a response.
        self.responses: dict[int, asyncio.Queue[bytes | Exception | None]] = {}
        self.is_usable, self.window_changed = True, asyncio.Event()
        self.h2 = h2.connection.H2Connection()
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(1 << 24)
        self.flush()
        self.reading = asyncio.create_task(self.read())

    def flush(self) -> None:
        if (data := self.h2.data_to_send()) and not self.writer.is_closing():
            self.writer.write(data)

    async def read(self) -> None:
        try:
            while True:
                header = await self.reader.readexactly(9)
                payload = await self.reader.readexactly(int.from_bytes(header[:3]))
                # After GOAWAY, the package h2 would refuse the frames of the streams that continue.
                if header[3] == GOAWAY:
                    self.go_away(last_stream=int.from_bytes(payload[:4]))
                    continue
                for event in self.h2.receive_data(header + payload):
                    self.handle(event)
                self.flush()
        except (OSError, EOFError) as error:
            if self.is_usable and not self.responses:
                self.on_end(f"{error!r} without GOAWAY, port {self.port}", False)  # noqa: FBT003
            self.is_usable = False
            self.writer.close()
            for response in self.responses.values():
                response.put_nowait(error)

    def go_away(self, last_stream: int) -> None:
        self.is_usable = False
        for stream, response in self.responses.items():
            if stream > last_stream:
                response.put_nowait(UnprocessedError())
        self.close_if_finished()

    def close_if_finished(self) -> None:
        if not self.is_usable and not self.responses:
            self.writer.close()

    def handle(self, event: h2.events.Event) -> None:
        response = self.responses.get(getattr(event, "stream_id", 0), asyncio.Queue())
        match event:
            case h2.events.ResponseReceived() if (status := dict(event.headers)[b":status"]) != b"200":
                response.put_nowait(ConnectionError(f"status {status.decode()}"))
            case h2.events.DataReceived():
                self.h2.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                response.put_nowait(event.data)
            case h2.events.StreamEnded():
                response.put_nowait(None)
            case h2.events.StreamReset(error_code=h2.errors.ErrorCodes.REFUSED_STREAM):
                response.put_nowait(UnprocessedError())
            case h2.events.StreamReset():
                response.put_nowait(ConnectionError(f"RST_STREAM {event.error_code!r}"))
            case h2.events.WindowUpdated() | h2.events.RemoteSettingsChanged():
                self.window_changed.set()

    async def upload(self, stream: int, request: Request) -> None:
        async for piece in request.body.paced():
            while self.h2.local_flow_control_window(stream) < len(piece):
                self.window_changed.clear()
                await self.window_changed.wait()
            self.h2.send_data(stream, piece)
            self.flush()
        if request.body.size:
            self.h2.end_stream(stream)
            self.flush()

    async def send(self, request: Request, receive: Callable[[bytes], None]) -> None:
        stream = self.h2.get_next_available_stream_id()
        response = self.responses[stream] = asyncio.Queue()
        head = {":method": request.method, ":scheme": "https", ":authority": SERVER_NAME, ":path": request.path}
        self.h2.send_headers(stream, list(head.items()), end_stream=not request.body.size)
        self.flush()
        upload = asyncio.create_task(self.upload(stream, request))
        try:
            while (item := await response.get()) is not None:
                if isinstance(item, Exception):
                    raise item
                receive(item)
        except asyncio.CancelledError:
            # After a timeout, a client no longer trusts the connection.
            self.is_usable = False
            raise
        finally:
            upload.cancel()
            del self.responses[stream]
            if stream in self.h2.streams and self.h2.streams[stream].open:
                self.h2.reset_stream(stream, h2.errors.ErrorCodes.CANCEL)
                self.flush()
            self.close_if_finished()


class HTTP2Client:
    """Concurrent requests share its connection. After GOAWAY, new and unprocessed ones use another."""

    def __init__(self, target: Target, on_end: Callable[[str, bool], None]) -> None:
        self.target, self.on_end = target, on_end
        self.connection: Connection | None = None
        self.connecting = asyncio.Lock()
        self.port, self.connected_at = 0, 0.0

    async def send(self, request: Request, receive: Callable[[bytes], None]) -> None:
        while True:
            async with self.connecting:
                if not self.connection or not self.connection.is_usable:
                    self.connected_at = time.monotonic()
                    self.connection = Connection(await self.target.connect(), self.on_end)
            self.port = self.connection.port
            try:
                return await self.connection.send(request, receive)
            except UnprocessedError:
                continue

    async def rest(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
