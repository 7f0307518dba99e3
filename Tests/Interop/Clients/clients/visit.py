"""Puts and gets by one of Python's libraries: visit.py LIBRARY URL. The other programs of this folder do the same."""

# Loading all libraries would take longer than the visit.
# ruff: noqa: PLC0415

import asyncio
import hashlib
import sys
from collections.abc import AsyncIterator, Callable, Iterator

Body = bytes | Iterator[bytes] | None
Ask = Callable[[str, str, Body], tuple[int, bytes]]

TARGET = "/target//a%2Fb;c?d=//e"


def pieces(content: bytes) -> Iterator[bytes]:
    """Of unknown length, so that the library sends chunks."""
    for start in range(0, len(content), 10_000):
        yield content[start : start + 10_000]


def by_requests() -> Ask:
    import requests

    session = requests.Session()

    def ask(method: str, url: str, body: Body) -> tuple[int, bytes]:
        response = session.request(method, url, data=body, timeout=30)
        return response.status_code, response.content

    return ask


def by_httpx(*, http2: bool = False) -> Ask:
    import httpx

    # Without TLS it speaks the one version that it is allowed to.
    client = httpx.Client(timeout=30, http1=not http2, http2=http2)

    def ask(method: str, url: str, body: Body) -> tuple[int, bytes]:
        response = client.request(method, url, content=body)
        return response.status_code, response.content

    return ask


def by_urllib3() -> Ask:
    import urllib3

    pool = urllib3.PoolManager(retries=False, timeout=30)

    def ask(method: str, url: str, body: Body) -> tuple[int, bytes]:
        response = pool.request(method, url, body=body)
        return response.status, response.data

    return ask


async def slowly(body: Iterator[bytes]) -> AsyncIterator[bytes]:
    for piece in body:
        await asyncio.sleep(0)
        yield piece


def by_aiohttp() -> Ask:
    import aiohttp

    runner = asyncio.Runner()

    async def session() -> aiohttp.ClientSession:
        return aiohttp.ClientSession()

    client = runner.run(session())

    async def request(method: str, url: str, body: Body) -> tuple[int, bytes]:
        data = slowly(body) if isinstance(body, Iterator) else body
        async with client.request(method, url, data=data) as response:
            return response.status, await response.read()

    return lambda method, url, body: runner.run(request(method, url, body))


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        sys.exit(f"{what}: {str(found)[:200]}, not {str(wanted)[:200]}")


def visit(ask: Ask, url: str, name: str) -> None:
    for number in range(60):
        body = f"{name} {number}".encode()
        expect(ask("PUT", f"{url}/{name}-{number}", body)[0] // 100, 2, f"upload {number}")
        expect(ask("GET", f"{url}/{name}-{number}", None), (200, body), f"download {number}")
    large = hashlib.shake_128(name.encode()).digest(2_000_000)
    expect(ask("PUT", f"{url}/{name}-large", large)[0] // 100, 2, "large upload")
    expect(ask("GET", f"{url}/{name}-large", None), (200, large), "large download")
    expect(ask("PUT", f"{url}/{name}-pieces", pieces(large))[0] // 100, 2, "upload of unknown length")
    expect(ask("GET", f"{url}/{name}-pieces", None), (200, large), "download of what was uploaded in pieces")
    expect(ask("GET", url + TARGET, None), (200, TARGET.encode()), "target")


def main() -> None:
    libraries = {
        "aiohttp": by_aiohttp,
        "h2": lambda: by_httpx(http2=True),
        "httpx": by_httpx,
        "requests": by_requests,
        "urllib3": by_urllib3,
    }
    visit(libraries[sys.argv[1]](), sys.argv[2], sys.argv[1])


main()
