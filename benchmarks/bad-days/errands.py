"""What a client wants from the website, beyond its front page. An errand raises an error if it fails."""

import contextlib
import random
from collections.abc import Awaitable, Callable

from releases import SCRIPTS
from visitors import ResponseError, connect

Errand = Callable[[], Awaitable[None]]


async def fetch(path: str) -> str:
    with contextlib.closing(await connect()) as connection:
        return (await connection.fetch(path)).decode()


def read(path: str, beginning: str = "app") -> Errand:
    async def errand() -> None:
        if not (await fetch(path)).startswith(beginning):
            raise ResponseError("wrong content")

    return errand


async def load_page_and_script() -> None:
    release = await fetch("/static/page.html")
    await fetch(f"/static/{release}-{random.randrange(SCRIPTS)}.js")
