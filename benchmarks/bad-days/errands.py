"""What a client wants from the website, beyond its front page. An errand raises an error if it fails."""

import asyncio
import contextlib
import random
import uuid
from collections.abc import Awaitable, Callable

from releases import SCRIPTS
from visitors import ResponseError, connect
from website import HOST

Errand = Callable[[], Awaitable[None]]


async def fetch(path: str) -> str:
    with contextlib.closing(await connect()) as connection:
        return (await connection.fetch(path)).decode()


def read(path: str, beginning: str = "app") -> Errand:
    async def errand() -> None:
        if not (await fetch(path)).startswith(beginning):
            raise ResponseError("wrong content")

    return errand


def read_during_rollout(path: str, is_complete: Callable[[], bool]) -> Errand:
    """Until every backend has the file, chance decides whether any proxy finds it."""

    async def errand() -> None:
        with contextlib.nullcontext() if is_complete() else contextlib.suppress(ResponseError):
            await read(path)()

    return errand


async def load_page_and_script() -> None:
    release = await fetch("/static/page.html")
    await fetch(f"/static/{release}-{random.randrange(SCRIPTS)}.js")


async def upload_and_read_back(inbox: str = "inbox") -> None:
    name, piece, count = uuid.uuid4().hex, "x" * 500, 4
    with contextlib.closing(await connect()) as connection:
        head = f"POST /{inbox}/{name} HTTP/1.1\r\nHost: {HOST}\r\nTransfer-Encoding: chunked\r\n\r\n"
        for part in (head, *[f"{len(piece):x}\r\n{piece}\r\n"] * count, "0\r\n\r\n"):
            connection.writer.write(part.encode())
            await asyncio.sleep(0.01)
        await connection.response()
        # The response does not tell when the backend has stored the body.
        await asyncio.sleep(0.3)
    await read(f"/assets/{name}", piece * count)()
