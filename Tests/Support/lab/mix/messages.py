"""What the clients and the backend agree on: ports, requests and the content of bodies."""

import asyncio
import functools
import hashlib
import os
import time
from collections.abc import AsyncIterator
from dataclasses import astuple, dataclass
from typing import Self

from lab.mix.results import Kind
from lab.network import CLIENT, CLIENT6

SERVER_NAME = "mix"
HTTP_PORT, HTTPS_PORT, PROXY_PORT, TCP_PORT = 8080, 8443, 8444, 7000
# A connection from a virtual address needs a backend of the same IP version, so these are by version.
VIRTUAL_TCP_PORTS = {4: 7004, 6: 7006}
BACKEND_HOSTS = {4: CLIENT, 6: CLIENT6}
HTTP_BACKEND, GRPC_BACKEND, TCP_BACKEND, VIRTUAL_WEBSOCKET_BACKEND = 9020, 9021, 9022, 9023
GRPC_SERVICE = "mix.Echo"
PIECE_SECONDS = 0.1
BINARY_FRAME, CLOSE_FRAME = 0x82, 0x88


def ip_version(address: str) -> int:
    return 6 if ":" in address else 4


def endpoint(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"


class CorruptionError(Exception):
    """Bytes have arrived that the other end did not send."""


@dataclass(frozen=True)
class Body:
    """A series of server-sent events. Each is a hash of the name and its number, so the receiver checks every byte."""

    name: str
    pieces: int
    piece_size: int

    @property
    def size(self) -> int:
        return self.pieces * self.piece_size

    @functools.lru_cache(maxsize=64)  # noqa: B019
    def piece(self, number: int) -> bytes:
        digest = hashlib.shake_128(f"{self.name} {number}".encode()).hexdigest(self.piece_size // 2 - 4)
        return f"data: {digest}\n\n".encode()

    async def paced(self) -> AsyncIterator[bytes]:
        began = time.monotonic()
        for number in range(self.pieces):
            await asyncio.sleep(began + number * PIECE_SECONDS - time.monotonic())
            yield self.piece(number)

    def verify(self, offset: int, data: bytes) -> None:
        first, start = divmod(offset, self.piece_size)
        last = min((offset + len(data) - 1) // self.piece_size, self.pieces - 1)
        if b"".join(map(self.piece, range(first, last + 1)))[start : start + len(data)] != data:
            raise CorruptionError(f"{self.name} has other bytes after byte {offset}: {data[:40]!r}")


@dataclass(frozen=True)
class Request:
    """The path tells the backend what to expect and how to respond."""

    kind: Kind
    name: str
    milliseconds: int = 0
    request_pieces: int = 0
    response_pieces: int = 1
    piece_size: int = 200

    @classmethod
    def parse(cls, path: str) -> Self:
        _, kind, name, *numbers = path.split("/")
        return cls(Kind(kind), name, *map(int, numbers))

    @property
    def path(self) -> str:
        return "".join(f"/{field}" for field in astuple(self))

    @property
    def method(self) -> str:
        return "POST" if self.request_pieces else "GET"

    @property
    def body(self) -> Body:
        return Body(f"request {self.name}", self.request_pieces, self.piece_size)

    @property
    def response(self) -> Body:
        return Body(f"response {self.name}", self.response_pieces, self.piece_size)

    def due(self, offset: int) -> float:
        """Returns the seconds from the request's start until this byte of the response is sent."""
        return self.milliseconds / 1000 + (max(self.request_pieces - 1, 0) + offset // self.piece_size) * PIECE_SECONDS


async def read_head(reader: asyncio.StreamReader) -> tuple[list[str], dict[str, str]]:
    """Returns the words of an HTTP/1.1 message's first line, and its fields in lower case."""
    first, *lines = (await reader.readuntil(b"\r\n\r\n")).decode("latin-1").split("\r\n")[:-2]
    return first.split(), {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}


async def read_body(reader: asyncio.StreamReader, fields: dict[str, str]) -> AsyncIterator[bytes]:
    """Yields bytes as they arrive, like a browser. Waiting for a whole chunk would turn a large one into a stall."""
    if "transfer-encoding" not in fields:
        async for data in read_bytes(reader, int(fields.get("content-length", 0))):
            yield data
        return
    while size := int(await reader.readuntil(b"\r\n"), 16):
        async for data in read_bytes(reader, size):
            yield data
        await reader.readexactly(2)
    await reader.readexactly(2)


async def read_bytes(reader: asyncio.StreamReader, count: int) -> AsyncIterator[bytes]:
    remaining = count
    while remaining:
        if not (data := await reader.read(remaining)):
            raise EOFError(f"{remaining} bytes of the body are missing")
        remaining -= len(data)
        yield data


def masked(payload: bytes, mask: bytes) -> bytes:
    return bytes(byte ^ mask[index % 4] for index, byte in enumerate(payload)) if mask else payload


def websocket_frame(first_byte: int, payload: bytes, *, is_masked: bool) -> bytes:
    """The payload must be shorter than 126 bytes."""
    mask = os.urandom(4 * is_masked)
    return bytes([first_byte, len(payload) | is_masked << 7]) + mask + masked(payload, mask)


async def read_websocket_frame(reader: asyncio.StreamReader) -> tuple[int, bytes]:
    first_byte, length = await reader.readexactly(2)
    mask = await reader.readexactly(4 * (length >> 7))
    return first_byte, masked(await reader.readexactly(length & 0x7F), mask)
