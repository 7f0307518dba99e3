"""Keeps what is PUT at a path and gives it to GET, for WSGI and for ASGI; /target gives the target as it came."""

import hashlib
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path
from typing import Any

Start = Callable[[str, list[tuple[str, str]]], object]
Message = dict[str, Any]


def file(path: str) -> Path:
    """One for all processes of the server."""
    return Path(hashlib.sha256(path.encode()).hexdigest())


def answer(method: str, path: str, target: str, body: bytes) -> tuple[int, bytes]:
    if path.startswith("/target"):
        return 200, target.encode()
    if method == "PUT":
        file(path).write_bytes(body)
        return 201, b""
    return (200, file(path).read_bytes()) if file(path).exists() else (404, b"")


def wsgi(environment: dict[str, Any], start: Start) -> Iterable[bytes]:
    body = environment["wsgi.input"].read()
    status, content = answer(environment["REQUEST_METHOD"], environment["PATH_INFO"], environment["RAW_URI"], body)
    start(f"{status} Done", [("Content-Length", str(len(content)))])
    return [content]


async def asgi(
    scope: Message, receive: Callable[[], Awaitable[Message]], send: Callable[[Message], Awaitable[None]]
) -> None:
    if scope["type"] != "http":
        return
    body, more = b"", True
    while more:
        message = await receive()
        body += message.get("body", b"")
        more = message.get("more_body", False)
    query = scope["query_string"].decode()
    target = scope["raw_path"].decode() + (f"?{query}" if query else "")
    status, content = answer(scope["method"], scope["path"], target, body)
    await send({"type": "http.response.start", "status": status, "headers": []})
    await send({"type": "http.response.body", "body": content})
