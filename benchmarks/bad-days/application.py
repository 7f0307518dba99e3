"""The built-in backend, with a thread for each connection. SIGUSR1 breaks or mends it."""

import contextlib
import os
import signal
import socket
import threading
import time
from email.utils import formatdate, parsedate_to_datetime
from pathlib import Path
from typing import BinaryIO

EVENT_SECONDS = 0.25
# An upload flows for a while before it stalls, so that the windows have grown.
STALL_AFTER_BYTES = 1_300_000


class Application:
    def __init__(self, name: str, endpoint: str) -> None:
        self.name = name
        self.is_broken = False
        address, port = endpoint.split(":")
        self.listener = socket.create_server((address, int(port)), backlog=4096)

    def toggle(self, *_: object) -> None:
        self.is_broken = not self.is_broken

    def accept(self) -> None:
        while True:
            connection, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=[connection]).start()

    def serve(self, connection: socket.socket) -> None:
        with connection, connection.makefile("rb") as reader, contextlib.suppress(OSError):
            while line := reader.readline():
                fields = {}
                while field := reader.readline().strip():
                    name, _, value = field.partition(b":")
                    fields[name.lower()] = value.strip()
                self.respond(line.decode().split()[1], fields, connection, reader)

    def respond(self, path: str, fields: dict[bytes, bytes], connection: socket.socket, reader: BinaryIO) -> None:
        match path.split("/")[1:]:
            case ["events"]:
                send_forever(connection, "text/event-stream", b"data: tick\n\n", EVENT_SECONDS)
            case ["download"]:
                send_forever(connection, "application/octet-stream", bytes(65_536), 0)
            case ["reports"]:
                reader.read(STALL_AFTER_BYTES)
                threading.Event().wait()
            case ["page"]:
                page = Path("page").read_bytes()
                head = f"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {len(page)}\r\n\r\n"
                connection.sendall(head.encode() + page)
                return
            case ["assets", name]:
                connection.sendall(file_response(Path(f"{self.name}-{name}"), fields.get(b"if-modified-since")))
                return
            case ["legacy"]:
                connection.sendall(b"HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\napp\r\n0\r\n\r\n")
                raise ConnectionAbortedError
            case ["inbox" | "streaming-inbox" as inbox, name]:
                if inbox == "inbox":
                    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
                else:
                    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n")
                    time.sleep(0.005)
                    connection.sendall(b"ok")
                Path(f"{self.name}-{name}").write_bytes(read_body(reader, fields))
                return
            case ["crash"]:
                raise ConnectionAbortedError
        status = "500 Internal Server Error" if self.is_broken or path == "/broken" else "200 OK"
        response = f"HTTP/1.1 {status}\r\nContent-Length: {len(self.name)}\r\n\r\n{self.name}"
        connection.sendall(response.encode())


def read_body(reader: BinaryIO, fields: dict[bytes, bytes]) -> bytes:
    """Returns as much as has arrived, if the connection ends early."""
    if b"transfer-encoding" not in fields:
        return reader.read(int(fields.get(b"content-length", 0)))
    body = b""
    while size := int(reader.readline() or b"0", 16):
        body += reader.read(size)
        reader.readline()
    reader.readline()
    return body


def file_response(file: Path, since: bytes | None) -> bytes:
    """Like many simple file servers, this has no entity tags, and takes an older file for unmodified."""
    if not file.exists():
        return b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"
    modified, body = int(file.stat().st_mtime), file.read_bytes()
    if since and modified <= parsedate_to_datetime(since.decode()).timestamp():
        return b"HTTP/1.1 304 Not Modified\r\n\r\n"
    date = formatdate(modified, usegmt=True)
    return f"HTTP/1.1 200 OK\r\nLast-Modified: {date}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


def send_forever(connection: socket.socket, content_type: str, chunk: bytes, interval: float) -> None:
    connection.sendall(
        f"HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\nTransfer-Encoding: chunked\r\n\r\n".encode()
    )
    while True:
        connection.sendall(b"%x\r\n%b\r\n" % (len(chunk), chunk))
        time.sleep(interval)


def main() -> None:
    application = Application(os.environ["BACKEND_NAME"], os.environ["BACKEND_LISTEN"])
    signal.signal(signal.SIGUSR1, application.toggle)
    application.accept()


if __name__ == "__main__":
    main()
