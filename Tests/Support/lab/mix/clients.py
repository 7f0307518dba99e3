"""The clients' process. Its arguments are the journal, the certificate, a seed and the virtual addresses.

After SIGTERM, each client makes sure that its connection still works, and then the process ends.
"""

import asyncio
import contextlib
import itertools
import logging
import math
import os
import random
import signal
import sys
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import AbstractAsyncContextManager
from functools import partial
from pathlib import Path

from lab.mix import messages
from lab.mix.echoes import Exchange, GRPCClient, tcp_stream, websocket
from lab.mix.http1 import HTTP1Client, Target, tls_context
from lab.mix.http2 import HTTP2Client
from lab.mix.messages import PIECE_SECONDS, Body, CorruptionError, Request, ip_version
from lab.mix.results import (
    ALL_STREAMS,
    IDLE_CLIENTS,
    MIGRATING,
    QUICK,
    TIMEOUT_SECONDS,
    WARM_UP_SECONDS,
    Journal,
    Kind,
    Outcome,
)

REQUEST_SECONDS, STREAM_SECONDS = (0, 5), (2, 20)
# The pauses between two requests or messages.
BUSY_SECONDS, IDLE_SECONDS = (0.01, 0.15), (0.5, 3)


class StoppedError(Exception):
    """A response has shown that it still flows at the end of the run."""


class Attempt:
    """One request or stream."""

    def __init__(self, warm_at: float) -> None:
        self.warm_at = warm_at
        self.began, self.delay, self.received = time.monotonic(), 0.0, 0
        self.connected_at = self.began
        self.timeout = asyncio.timeout(TIMEOUT_SECONDS)

    def expect(self, due: float) -> None:
        self.timeout.reschedule(due + TIMEOUT_SECONDS)

    def note(self, data: bytes, due: float) -> None:
        self.received += len(data)
        if due >= self.warm_at:
            self.delay = max(self.delay, time.monotonic() - due)


class Clients:
    def __init__(self, journal: Journal, certificate: Path, seed: str, addresses: tuple[str, ...]) -> None:
        self.journal, self.certificate = journal, certificate
        self.dice, self.addresses = random.Random(seed), itertools.cycle(addresses)
        self.names = (f"{os.getpid()}-{number}" for number in itertools.count())
        self.http1_tls, self.http2_tls = tls_context(certificate, "http/1.1"), tls_context(certificate, "h2")
        self.warm_at, self.stopped_at = time.monotonic() + WARM_UP_SECONDS, math.inf

    def stop(self) -> None:
        self.stopped_at = time.monotonic()

    def all(self) -> Iterator[Coroutine[None, None, None]]:
        """With several addresses, each kind has clients of different ones."""
        for kind in Kind:
            for number in range(IDLE_CLIENTS if kind in (Kind.IDLE_HTTP, Kind.IDLE_HTTPS, Kind.SLOW_HTTP1) else 2):
                yield from self.of_kind(kind, next(self.addresses), prefers_http2=number == 1)
            next(self.addresses)

    def of_kind(self, kind: Kind, address: str, *, prefers_http2: bool) -> list[Coroutine[None, None, None]]:
        client: HTTP1Client | HTTP2Client

        def on_end(reason: str, is_orderly: bool) -> None:  # noqa: FBT001
            if not is_orderly or kind in MIGRATING:
                self.journal.add(kind, Outcome.LOST, reason, connected_at=client.connected_at)

        https, version = Target(address, messages.HTTPS_PORT, self.http1_tls), ip_version(address)
        streams: dict[Kind, Callable[[], AbstractAsyncContextManager[Exchange]]] = {
            Kind.TCP: partial(tcp_stream, Target(address, messages.TCP_PORT)),
            Kind.VIRTUAL_TCP: partial(tcp_stream, Target(address, messages.VIRTUAL_TCP_PORTS[version])),
            Kind.WEBSOCKET: partial(websocket, https, "/websocket"),
            Kind.VIRTUAL_WEBSOCKET: partial(websocket, https, f"/virtual{version}"),
        }
        if kind is Kind.GRPC:
            streams[kind] = GRPCClient(address, self.certificate.read_bytes()).stream
        if kind in streams:
            return [self.run_streams(kind, streams[kind])]
        has_choice = kind in (Kind.UPLOAD, Kind.DOWNLOAD, Kind.EVENTS)
        if kind in (Kind.QUICK_HTTP2, Kind.SLOW_HTTP2) or (has_choice and prefers_http2):
            client = HTTP2Client(Target(address, messages.HTTPS_PORT, self.http2_tls), on_end)
            return [self.run_requests(kind, client) for _ in range(3 if kind is Kind.SLOW_HTTP2 else 1)]
        targets = {
            Kind.IDLE_HTTP: Target(address, messages.HTTP_PORT),
            Kind.PROXY: Target(address, messages.PROXY_PORT, self.http1_tls, sends_proxy_header=True),
        }
        client = HTTP1Client(targets.get(kind, https), on_end)
        return [self.run_requests(kind, client)]

    def next_request(self, kind: Kind) -> Request:
        request, seconds = partial(Request, kind, next(self.names)), self.dice.uniform(*REQUEST_SECONDS)
        match kind:
            case Kind.UPLOAD:
                return request(request_pieces=math.ceil(seconds / PIECE_SECONDS), piece_size=16_000)
            case Kind.DOWNLOAD:
                return request(response_pieces=math.ceil(seconds / PIECE_SECONDS), piece_size=30_000)
            case Kind.EVENTS:
                return request(response_pieces=math.ceil(self.dice.uniform(*STREAM_SECONDS) / PIECE_SECONDS))
            case _:
                milliseconds = self.dice.choice((0, 0, 20)) if kind in QUICK | MIGRATING else round(seconds * 1000)
                return request(milliseconds, request_pieces=self.dice.randrange(2))

    def pause(self, kind: Kind) -> float:
        return self.dice.uniform(*(IDLE_SECONDS if kind in MIGRATING - {Kind.VIRTUAL_WEBSOCKET} else BUSY_SECONDS))

    @contextlib.asynccontextmanager
    async def attempt(self, kind: Kind, describe: Callable[[], str] = str) -> AsyncIterator[Attempt]:
        """Writes the outcome into the journal."""
        attempt, outcome, reason = Attempt(self.warm_at), Outcome.COMPLETED, ""
        try:
            with contextlib.suppress(StoppedError):
                async with attempt.timeout:
                    yield attempt
        except (OSError, EOFError, CorruptionError) as error:
            is_stream = kind in ALL_STREAMS and attempt.received
            outcome = Outcome.CUT if is_stream else Outcome.FAILED
            if isinstance(error, CorruptionError):
                outcome = Outcome.CORRUPTED
            elif attempt.timeout.expired():
                outcome = Outcome.TIMED_OUT
            reason = (
                f"{error!r} after {time.monotonic() - attempt.began:.2f} s and {attempt.received} bytes{describe()}"
            )
        self.journal.add(kind, outcome, reason, attempt.delay, attempt.connected_at)

    async def run_requests(self, kind: Kind, client: HTTP1Client | HTTP2Client) -> None:
        while True:
            is_last = self.stopped_at < math.inf
            await self.send(Request(kind, next(self.names)) if is_last else self.next_request(kind), client)
            if is_last:
                return
            if kind is Kind.NEW and isinstance(client, HTTP1Client):
                client.close()
            await client.rest(self.pause(kind))

    async def send(self, request: Request, client: HTTP1Client | HTTP2Client) -> None:
        def receive(data: bytes) -> None:
            request.response.verify(attempt.received, data)
            due = attempt.began + request.due(attempt.received)
            attempt.note(data, due)
            attempt.expect(attempt.began + request.due(attempt.received))
            if request.kind is Kind.EVENTS and due > self.stopped_at:
                raise StoppedError

        async with self.attempt(
            request.kind, lambda: f", {request.method} {request.path}, port {client.port}"
        ) as attempt:
            attempt.expect(attempt.began + request.due(0))
            try:
                await client.send(request, receive)
            finally:
                # With HTTP/2, another request may have opened the next connection meanwhile.
                attempt.connected_at = min(attempt.began, client.connected_at)
            if attempt.received != request.response.size:
                raise CorruptionError("the response is complete, but too short")

    async def run_streams(self, kind: Kind, open_stream: Callable[[], AbstractAsyncContextManager[Exchange]]) -> None:
        while self.stopped_at == math.inf:
            seconds = math.inf if kind in MIGRATING else self.dice.uniform(*STREAM_SECONDS)
            body = Body(next(self.names), 0, 100)
            async with self.attempt(kind) as attempt, open_stream() as exchange:
                due = attempt.began
                for number in itertools.count():
                    if (echo := await exchange(body.piece(number))) != body.piece(number):
                        raise CorruptionError(f"message {number} came back as {echo!r}")
                    attempt.note(echo, due)
                    if due > min(self.stopped_at, attempt.began + seconds):
                        break
                    due = time.monotonic() + self.pause(kind)
                    attempt.expect(due)
                    await asyncio.sleep(due - time.monotonic())
            await asyncio.sleep(self.dice.uniform(*BUSY_SECONDS))


async def main(journal: str, certificate: str, seed: str, *addresses: str) -> None:
    # After `start_tls`, asyncio warns of every EOF.
    logging.getLogger("asyncio").setLevel(logging.ERROR)
    clients = Clients(Journal(Path(journal)), Path(certificate), seed, addresses)
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, clients.stop)
    await asyncio.gather(*clients.all())


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
