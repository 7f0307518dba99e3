"""A backend. Its arguments are its name, its port and optionally a number of workers. SIGUSR1 breaks or mends it.

With workers, it behaves like uWSGI: it closes each connection, and others wait in a backlog of 100.
"""

import contextlib
import signal
import socket
import sys
import threading
import time
from typing import BinaryIO

EVENT_SECONDS = 0.25
# An upload flows for a while before it stalls, so that the windows have grown.
STALL_AFTER_BYTES = 1_300_000


class Application:
    def __init__(self, name: str, port: int, workers: int) -> None:
        self.name, self.workers = name, workers
        self.is_broken = False
        self.listener = socket.create_server(("", port), backlog=100 if workers else 4096)

    def toggle(self, *_: object) -> None:
        self.is_broken = not self.is_broken

    def accept(self) -> None:
        while True:
            connection, _ = self.listener.accept()
            if self.workers:
                self.serve(connection)
            else:
                threading.Thread(target=self.serve, args=[connection]).start()

    def serve(self, connection: socket.socket) -> None:
        with connection, connection.makefile("rb") as reader, contextlib.suppress(OSError):
            while line := reader.readline():
                while reader.readline().strip():
                    pass
                self.respond(line.decode().split()[1], connection, reader)
                if self.workers:
                    return

    def respond(self, path: str, connection: socket.socket, reader: BinaryIO) -> None:
        match path.split("/")[1:]:
            case ["events"]:
                send_forever(connection, "text/event-stream", b"data: tick\n\n", EVENT_SECONDS)
            case ["download"]:
                send_forever(connection, "application/octet-stream", bytes(65_536), 0)
            case ["reports"]:
                reader.read(STALL_AFTER_BYTES)
                threading.Event().wait()
            case ["crash"]:
                raise ConnectionAbortedError
            case ["slow", seconds]:
                time.sleep(float(seconds))
        status = "500 Internal Server Error" if self.is_broken or path == "/broken" else "200 OK"
        closing = "Connection: close\r\n" if self.workers else ""
        response = f"HTTP/1.1 {status}\r\n{closing}Content-Length: {len(self.name)}\r\n\r\n{self.name}"
        connection.sendall(response.encode())


def send_forever(connection: socket.socket, content_type: str, chunk: bytes, interval: float) -> None:
    connection.sendall(
        f"HTTP/1.1 200 OK\r\nContent-Type: {content_type}\r\nTransfer-Encoding: chunked\r\n\r\n".encode()
    )
    while True:
        connection.sendall(b"%x\r\n%b\r\n" % (len(chunk), chunk))
        time.sleep(interval)


def main(name: str, port: str, workers: str = "0") -> None:
    application = Application(name, int(port), int(workers))
    signal.signal(signal.SIGUSR1, application.toggle)
    for _ in range(application.workers - 1):
        threading.Thread(target=application.accept).start()
    application.accept()


if __name__ == "__main__":
    main(*sys.argv[1:])
