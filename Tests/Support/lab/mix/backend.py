"""The backend's process. Its arguments are the journal and the addresses to listen on."""

import asyncio
import base64
import contextlib
import hashlib
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc

from lab.mix import messages
from lab.mix.messages import CorruptionError, Request, read_body, read_head
from lab.mix.results import Journal, Kind, Outcome

WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"


class HTTPBackend:
    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self.posts: set[str] = set()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
            while True:
                (_, path, _), fields = await read_head(reader)
                if key := fields.get("sec-websocket-key"):
                    await echo_websocket(key, reader, writer)
                    return
                request = Request.parse(path)
                try:
                    await self.receive(request, read_body(reader, fields))
                except CorruptionError as error:
                    self.journal.add(request.kind, Outcome.CORRUPTED, str(error))
                    return
                await respond(request, writer)

    async def receive(self, request: Request, body: AsyncIterator[bytes]) -> None:
        if request.name in self.posts:
            self.journal.add(request.kind, Outcome.DUPLICATED, f"POST {request.path}")
        if request.method == "POST":
            self.posts.add(request.name)
        offset = 0
        async for data in body:
            request.body.verify(offset, data)
            offset += len(data)
        if offset != request.body.size:
            raise CorruptionError(f"{request.path} has a complete body of {offset} bytes")


async def respond(request: Request, writer: asyncio.StreamWriter) -> None:
    await asyncio.sleep(request.milliseconds / 1000)
    is_chunked = request.kind is Kind.EVENTS
    chunked = "Content-Type: text/event-stream\r\nTransfer-Encoding: chunked"
    fields = chunked if is_chunked else f"Content-Length: {request.response.size}"
    head = f"HTTP/1.1 200 OK\r\n{fields}\r\n\r\n".encode()
    async for piece in request.response.paced():
        writer.write(head + (b"%x\r\n%b\r\n" % (len(piece), piece) if is_chunked else piece))
        head = b""
        await writer.drain()
    if is_chunked:
        writer.write(b"0\r\n\r\n")


async def echo_websocket(key: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    accept = base64.b64encode(hashlib.sha1((key + WEBSOCKET_GUID).encode()).digest())
    writer.write(
        b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: %b\r\n\r\n" % accept
    )
    first_byte = None
    while first_byte != messages.CLOSE_FRAME:
        first_byte, payload = await messages.read_websocket_frame(reader)
        writer.write(messages.websocket_frame(first_byte, payload, is_masked=False))


async def echo_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError), contextlib.closing(writer):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()


async def echo_grpc(requests: AsyncIterator[bytes], _: object) -> AsyncIterator[bytes]:
    async for message in requests:
        yield message


async def main(journal: str, *hosts: str) -> None:
    http = HTTPBackend(Journal(Path(journal)))
    methods: dict[str, Any] = {"Echo": grpc.stream_stream_rpc_method_handler(echo_grpc)}
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler(messages.GRPC_SERVICE, methods)])
    server.add_insecure_port(messages.endpoint(hosts[0], messages.GRPC_BACKEND))
    await server.start()
    await asyncio.start_server(echo_tcp, hosts, messages.TCP_BACKEND)
    await asyncio.start_server(http.serve, hosts, messages.VIRTUAL_WEBSOCKET_BACKEND)
    await asyncio.start_server(http.serve, hosts, messages.HTTP_BACKEND)
    await server.wait_for_termination()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
