"""Streams whose messages the backend echoes: TCP, WebSockets and gRPC."""

import base64
import contextlib
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from typing import Any

import grpc

from lab.mix import messages
from lab.mix.http1 import Target, expect_status
from lab.mix.messages import CorruptionError

# Sends a message, and returns its echo.
Exchange = Callable[[bytes], Awaitable[bytes]]


@contextlib.contextmanager
def naming_port(port: int) -> Iterator[None]:
    try:
        yield
    except (OSError, EOFError) as error:
        raise ConnectionError(f"{error!r}, port {port}") from error


@contextlib.asynccontextmanager
async def tcp_stream(target: Target) -> AsyncIterator[Exchange]:
    reader, writer, port = await target.connect()

    async def exchange(message: bytes) -> bytes:
        writer.write(message)
        return await reader.readexactly(len(message))

    with contextlib.closing(writer), naming_port(port):
        yield exchange
        writer.write_eof()
        if rest := await reader.read():
            raise CorruptionError(f"{rest[:40]!r} follows the last echo")


@contextlib.asynccontextmanager
async def websocket(target: Target, path: str) -> AsyncIterator[Exchange]:
    reader, writer, port = await target.connect()
    key = base64.b64encode(os.urandom(16)).decode()

    async def exchange(message: bytes, first_byte: int = messages.BINARY_FRAME) -> bytes:
        writer.write(messages.websocket_frame(first_byte, message, is_masked=True))
        received, payload = await messages.read_websocket_frame(reader)
        if received == messages.CLOSE_FRAME != first_byte:
            raise ConnectionError(f"Close frame {int.from_bytes(payload[:2])}")
        return payload

    with contextlib.closing(writer), naming_port(port):
        writer.write(
            f"GET {path} HTTP/1.1\r\nHost: {messages.SERVER_NAME}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
            f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n\r\n".encode()
        )
        await expect_status(reader, "101")
        yield exchange
        await exchange((1000).to_bytes(2), messages.CLOSE_FRAME)


class GRPCClient:
    """Its streams share a channel of gRPC's own library."""

    def __init__(self, address: str, certificate: bytes) -> None:
        self.target, self.certificate = messages.endpoint(address, messages.HTTPS_PORT), certificate
        self.channel = self.open_channel()

    def open_channel(self) -> grpc.aio.Channel:
        options = {
            "grpc.ssl_target_name_override": messages.SERVER_NAME,
            "grpc.use_local_subchannel_pool": 1,
            "grpc.enable_http_proxy": 0,
        }
        credentials = grpc.ssl_channel_credentials(self.certificate)
        return grpc.aio.secure_channel(self.target, credentials, list(options.items()))

    @contextlib.asynccontextmanager
    async def stream(self) -> AsyncIterator[Exchange]:
        call: Any = self.channel.stream_stream(f"/{messages.GRPC_SERVICE}/Echo")()

        async def failure() -> ConnectionError:
            return ConnectionError(f"{(await call.code()).name}: {await call.details()}")

        async def exchange(message: bytes) -> bytes:
            await call.write(message)
            if (echo := await call.read()) is grpc.aio.EOF:
                raise await failure()
            return bytes(echo)

        async def finish() -> None:
            await call.done_writing()
            if await call.code() is not grpc.StatusCode.OK:
                raise await failure()

        try:
            yield exchange
            await finish()
        except BaseException as error:
            reason = await failure() if call.done() and not call.cancelled() else None
            # In its backoff, the old channel would fail calls although the gateway is back.
            old, self.channel = self.channel, self.open_channel()
            await old.close()
            if reason:
                raise reason from error
            if isinstance(error, grpc.RpcError | grpc.aio.BaseError):
                raise ConnectionError(repr(error)) from error
            raise
