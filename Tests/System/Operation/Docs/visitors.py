"""Clients that keep requesting the sites while a reader changes the cluster. They never repeat a failed request."""

import http.client
import socket
import ssl
import threading
import time
from urllib.parse import urlsplit

from lab.checks import check
from lab.waiting import TIMEOUT
from services import VIP

PAUSE_SECONDS = 0.05


class Visitor(threading.Thread):
    def __init__(self, url: str, headers: dict[str, str], tls: ssl.SSLContext) -> None:
        super().__init__(daemon=True)
        self.url, self.headers, self.tls = url, headers, tls
        self.connections: dict[str, http.client.HTTPConnection] = {}
        self.is_stopped = threading.Event()
        self.successes = 0
        self.failures: list[str] = []

    def run(self) -> None:
        while not self.is_stopped.wait(PAUSE_SECONDS):
            try:
                self.get(self.url)
                self.successes += 1
            except (OSError, http.client.HTTPException) as error:
                print(f"{time.strftime('%T')}: a request for {self.url} failed: {error!r}", flush=True)
                self.failures.append(repr(error))
                self.connections.clear()

    def get(self, url: str) -> None:
        target = urlsplit(url)
        connection = self.connections.setdefault(target.scheme, http.client.HTTPConnection(target.netloc))
        if connection.sock is None:
            is_secure = target.scheme == "https"
            plain = socket.create_connection((VIP, 443 if is_secure else 80), TIMEOUT)
            connection.sock = self.tls.wrap_socket(plain, server_hostname=target.netloc) if is_secure else plain
        connection.request("GET", target.path, headers=self.headers)
        response = connection.getresponse()
        body = response.read()
        if response.status == 308 and target.scheme == "http":
            self.get(response.headers["Location"])
        elif response.status != 200 or b" answered " not in body:
            raise http.client.HTTPException(response.status, body)


class Visitors:
    def __init__(self, trusted_roots: str) -> None:
        self.tls = ssl.create_default_context(cadata=trusted_roots)
        self.running: list[Visitor] = []

    def add(self, url: str, headers: dict[str, str] | None = None) -> None:
        for connection in ("keep-alive", "close"):
            visitor = Visitor(url, {"Connection": connection, **(headers or {})}, self.tls)
            visitor.start()
            self.running.append(visitor)

    def stop_and_check(self) -> None:
        for visitor in self.running:
            was_running = visitor.is_alive()
            visitor.is_stopped.set()
            visitor.join()
            counts = f"{visitor.successes} requests succeeded, and {len(visitor.failures)} failed"
            check(
                f"{visitor.url} with {visitor.headers['Connection']}: {counts}",
                holds=was_running and visitor.successes > 0 and not visitor.failures,
            )
