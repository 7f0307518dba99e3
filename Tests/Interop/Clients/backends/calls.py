"""A gRPC service for tests, by grpcio or grpclib: all kinds of calls, an error, and one that waits to be cancelled."""

import asyncio
import os
import signal
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from bytes_codec import BytesCodec
from grpclib.const import Cardinality, Handler, Status
from grpclib.server import Server, Stream

CANCELLED = "so many calls were cancelled: "
FAILURE = "no such thing: 100 % sure, größer"


class Threaded:
    """By grpcio."""

    def __init__(self) -> None:
        self.cancelled = 0

    def fail(self, _: bytes, context: Any) -> bytes:  # noqa: ANN401
        context.set_trailing_metadata((("x-reason", "test"),))
        context.abort(grpc.StatusCode.NOT_FOUND, FAILURE)
        return b""

    def wait(self, _: bytes, context: Any) -> bytes:  # noqa: ANN401
        over = threading.Event()
        context.add_callback(over.set)
        over.wait(60)
        self.cancelled += 1
        return b""

    def die(self, _: bytes, __: Any) -> bytes:  # noqa: ANN401
        os.kill(os.getpid(), signal.SIGKILL)
        return b""

    def count(self, _: bytes, __: Any) -> bytes:  # noqa: ANN401
        return f"{CANCELLED}{self.cancelled}".encode()

    def serve(self, port: int) -> None:
        def parts(request: bytes, _: Any) -> Iterator[bytes]:  # noqa: ANN401
            yield from [request] * 3

        handlers: dict[str, grpc.RpcMethodHandler[bytes, bytes]] = {
            "One": grpc.unary_unary_rpc_method_handler(lambda request, _: request),
            "Parts": grpc.unary_stream_rpc_method_handler(parts),
            "Join": grpc.stream_unary_rpc_method_handler(lambda requests, _: b"".join(requests)),
            "Talk": grpc.stream_stream_rpc_method_handler(lambda requests, _: requests),
            "Fail": grpc.unary_unary_rpc_method_handler(self.fail),
            "Wait": grpc.unary_unary_rpc_method_handler(self.wait),
            "Die": grpc.unary_unary_rpc_method_handler(self.die),
            "Count": grpc.unary_unary_rpc_method_handler(self.count),
        }
        server = grpc.server(ThreadPoolExecutor(32), options=[("grpc.so_reuseport", 0)])
        server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("test.Calls", handlers),))
        server.add_insecure_port(f"127.0.0.1:{port}")
        server.start()
        server.wait_for_termination()


class Cooperative:
    """By grpclib."""

    def __init__(self) -> None:
        self.cancelled = 0

    async def one(self, stream: Stream[bytes, bytes]) -> None:
        await stream.send_message(await stream.recv_message() or b"")

    async def parts(self, stream: Stream[bytes, bytes]) -> None:
        request = await stream.recv_message() or b""
        for _ in range(3):
            await stream.send_message(request)

    async def join(self, stream: Stream[bytes, bytes]) -> None:
        await stream.send_message(b"".join([request async for request in stream]))

    async def talk(self, stream: Stream[bytes, bytes]) -> None:
        async for request in stream:
            await stream.send_message(request)

    async def fail(self, stream: Stream[bytes, bytes]) -> None:
        await stream.recv_message()
        await stream.send_trailing_metadata(
            status=Status.NOT_FOUND, status_message=FAILURE, metadata={"x-reason": "test"}
        )

    async def wait(self, stream: Stream[bytes, bytes]) -> None:
        await stream.recv_message()
        try:
            await asyncio.sleep(60)
        except asyncio.CancelledError:
            self.cancelled += 1
            raise

    async def count(self, stream: Stream[bytes, bytes]) -> None:
        await stream.recv_message()
        await stream.send_message(f"{CANCELLED}{self.cancelled}".encode())

    def __mapping__(self) -> dict[str, Handler]:
        kinds = {
            "One": (self.one, Cardinality.UNARY_UNARY),
            "Parts": (self.parts, Cardinality.UNARY_STREAM),
            "Join": (self.join, Cardinality.STREAM_UNARY),
            "Talk": (self.talk, Cardinality.STREAM_STREAM),
            "Fail": (self.fail, Cardinality.UNARY_UNARY),
            "Wait": (self.wait, Cardinality.UNARY_UNARY),
            "Count": (self.count, Cardinality.UNARY_UNARY),
        }
        return {f"/test.Calls/{name}": Handler(call, kind, bytes, bytes) for name, (call, kind) in kinds.items()}

    async def serve(self, port: int) -> None:
        server = Server([self], codec=BytesCodec())
        await server.start("127.0.0.1", port)
        await server.wait_closed()


if __name__ == "__main__":
    library, port = sys.argv[1], int(sys.argv[2])
    if library == "grpcio":
        Threaded().serve(port)
    else:
        asyncio.run(Cooperative().serve(port))
