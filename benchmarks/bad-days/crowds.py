"""Clients that are a trouble themselves. Each sets `arrived` once it has an effect, and is cancelled at the end."""

import asyncio
import contextlib
import itertools
import os
import random
import time
from collections.abc import Callable, Coroutine
from dataclasses import dataclass

from databases import DATABASE_PORT
from errands import Errand
from figures import Request
from lab.network import VIP
from lab.troubles import storms
from visitors import FAILURES, STREAMS, Connection, ResponseError, Traffic, Visitor, connect, recording
from website import HOST


@dataclass
class Crowd:
    traffic: Traffic
    arrived: bool = False


Behaviour = Callable[[Crowd], Coroutine[None, None, None]]


async def pause() -> None:
    """In step with the visitors, a client would get one backend from round robin, and they would get the other."""
    await asyncio.sleep(random.uniform(0, 0.2))


def reloading(path: str, times: int) -> Behaviour:
    """One visitor requests a page that fails, several times at once, every few seconds. Its failures do not count."""

    async def run(crowd: Crowd) -> None:
        visitor = Visitor()
        requests: list[Request] = []
        await crowd.traffic.send(visitor, "/", [])
        while True:
            await asyncio.gather(*(crowd.traffic.send(visitor, path, requests) for _ in range(times)))
            crowd.arrived = any(request.error.startswith("status 5") for request in requests)
            await asyncio.sleep(3)

    return run


def burst(path: str, count: int) -> Behaviour:
    async def run(crowd: Crowd) -> None:
        traffic = crowd.traffic
        requests = [
            traffic.tasks.create_task(traffic.send(Visitor(), path, traffic.crowd_requests)) for _ in range(count)
        ]
        # Requests that are still queued at the trouble's end go on, so that they count too.
        await asyncio.wait(requests, return_when=asyncio.FIRST_COMPLETED)
        crowd.arrived = True

    return run


def busy(path: str, clients: int) -> Behaviour:
    async def client(crowd: Crowd) -> None:
        while True:
            await crowd.traffic.send(Visitor(), path, crowd.traffic.crowd_requests)
            crowd.arrived = True
            await asyncio.sleep(0.1)

    return many(client, clients)


def downloads(path: str, clients: int, pause: float = 0) -> Behaviour:
    """Each download counts as a stream. It pauses after each read of about 100 kB."""

    async def client(crowd: Crowd) -> None:
        if not await crowd.traffic.follow(path, pause=pause):
            crowd.traffic.cut += 1

    async def run(crowd: Crowd) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(many(client, clients)(crowd))
            while not crowd.arrived:
                crowd.arrived = crowd.traffic.flowing > STREAMS
                await asyncio.sleep(0.01)

    return run


def uploads(clients: int, seconds: float) -> Behaviour:
    """Each client sends one upload after another, and needs these seconds for each."""

    async def client(crowd: Crowd) -> None:
        while True:
            await crowd.traffic.upload(seconds)
            crowd.arrived = True
            await pause()

    return many(client, clients)


def idle_connections(clients: int) -> Behaviour:
    async def client(crowd: Crowd) -> None:
        with contextlib.suppress(*FAILURES), contextlib.closing(await connect()) as connection:
            await connection.fetch("/ping")
            crowd.arrived = True
            await connection.reader.read()

    return many(client, clients)


def handshakes(clients: int) -> Behaviour:
    """Each client gives up after a second, and retries until it gets a ServerHello. It has failed if it gets none."""
    attempt = storms.handshake((VIP, 443), HOST)

    async def client(crowd: Crowd) -> None:
        began, error = time.monotonic(), "no handshake"
        try:
            await asyncio.sleep(random.random())
            while not await storms.succeeds(attempt):  # noqa: ASYNC110
                await asyncio.sleep(0.1)
            error = ""
            crowd.arrived = True
        finally:
            crowd.traffic.crowd_requests.append(Request(began, time.monotonic(), error))

    return many(client, clients)


def beyond_capacity(attempt: storms.Attempt) -> Behaviour:
    """Measures the side's capacity, and then exceeds it. These clients do not count, because their number differs."""

    async def run(crowd: Crowd) -> None:
        capacity = await storms.peak_rate(attempt, seconds=2, clients=3 * len(os.sched_getaffinity(0)))
        crowd.arrived = capacity > 0
        await storms.Storm(attempt, capacity).run()

    return run


def repeating(*errands: Errand) -> Behaviour:
    """One client runs the errands in turn. Each counts as a request."""

    async def run(crowd: Crowd) -> None:
        for errand in itertools.cycle(errands):
            with recording(crowd.traffic.crowd_requests):
                async with asyncio.timeout(crowd.traffic.patience):
                    await errand()
            crowd.arrived = True
            await pause()

    return run


def sessions(clients: int, interval: float = 0) -> Behaviour:
    """Clients of the database arrive in turn, and stay. Each counts as a request, and once admitted as a stream."""

    async def write(connection: Connection) -> None:
        connection.writer.write(b"INCR visits\r\n")
        if not (reply := await connection.reader.readuntil()).startswith(b":"):
            raise ResponseError(reply.decode().strip())

    async def stay(traffic: Traffic, connection: Connection) -> None:
        try:
            while time.monotonic() < traffic.ended:
                await asyncio.sleep(0.5)
                await asyncio.wait_for(write(connection), traffic.patience)
        except FAILURES:
            traffic.cut += 1

    async def client(crowd: Crowd) -> None:
        with recording(crowd.traffic.crowd_requests), contextlib.ExitStack() as cleanup:
            async with asyncio.timeout(crowd.traffic.patience):
                connection = Connection(*await asyncio.open_connection(VIP, DATABASE_PORT))
                cleanup.callback(connection.close)
                await write(connection)
            crowd.arrived = True
            await stay(crowd.traffic, connection)

    async def run(crowd: Crowd) -> None:
        for _ in range(clients):
            # Sessions outlast the crowd, so that a cut after the repair counts too.
            crowd.traffic.tasks.create_task(client(crowd))
            await asyncio.sleep(interval)

    return run


def many(client: Behaviour, count: int) -> Behaviour:
    async def run(crowd: Crowd) -> None:
        await asyncio.gather(*(client(crowd) for _ in range(count)))

    return run
