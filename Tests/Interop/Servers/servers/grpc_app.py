"""A backend for isolation.py with the same methods as go_app.go."""

import asyncio
import os
from collections.abc import AsyncIterator

import grpc


async def echo(message: bytes, _context: object) -> bytes:
    # The latency keeps calls in flight while another client makes trouble.
    await asyncio.sleep(0.1)
    return message


async def stall(_messages: object, _context: object) -> None:
    await asyncio.Event().wait()


async def stream(_message: bytes, _context: object) -> AsyncIterator[bytes]:
    while True:
        yield bytes(65536)


async def main() -> None:
    methods = {
        "Echo": grpc.unary_unary_rpc_method_handler(echo),
        "Stall": grpc.stream_unary_rpc_method_handler(stall),
        "Stream": grpc.unary_stream_rpc_method_handler(stream),
    }
    server = grpc.aio.server(handlers=[grpc.method_handlers_generic_handler("test.App", methods)])
    server.add_insecure_port(f"127.0.0.1:{os.environ['PORT']}")
    await server.start()
    await server.wait_for_termination()


asyncio.run(main())
