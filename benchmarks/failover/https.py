"""HTTPS clients: some open a connection for each request, and some wait on an idle one while a fault happens."""

import multiprocessing
import socket
import ssl
import threading
import time
from multiprocessing.connection import Connection

from lab.failover.side import HTTPS_PORT

REQUEST = b"GET / HTTP/1.1\r\nHost: bench\r\n\r\n"
# A handshake costs the load generator far more than a plain connection, so these clients are slower.
INTERVAL_SECONDS = 0.05
TIMEOUT_SECONDS = 0.2
WAITING_CLIENTS = 10
# How long after the end of a round a waiting client may still learn that its connection is gone.
NOTICE_SECONDS = 1.0


class HTTPSClients:
    """The HTTPS clients of one round. They run on threads from construction until `end`."""

    def __init__(self, host: str) -> None:
        self.address = (host, HTTPS_PORT)
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.context.check_hostname = False
        self.context.verify_mode = ssl.CERT_NONE
        self.opened = 0
        self.failures: list[float] = []
        self.closed_at: list[float] = []
        self.stopping = threading.Event()
        self.waiting = [link for _ in range(WAITING_CLIENTS) if (link := self.request(timeout=2))]
        self.watchers = [threading.Thread(target=self.watch, args=(link,)) for link in self.waiting]
        self.opener = threading.Thread(target=self.open_connections)
        for thread in [*self.watchers, self.opener]:
            thread.start()

    def request(self, timeout: float) -> ssl.SSLSocket | None:
        """Opens a connection and returns it if its first request succeeds."""
        try:
            with socket.create_connection(self.address, timeout=timeout) as plain:
                plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                link = self.context.wrap_socket(plain, server_hostname="bench")
        except OSError:
            return None
        try:
            link.sendall(REQUEST)
            if link.recv(4096).startswith(b"HTTP/1.1 200"):
                return link
        except OSError:
            pass
        link.close()
        return None

    def visit(self) -> None:
        started = time.monotonic()
        if link := self.request(TIMEOUT_SECONDS):
            link.close()
        else:
            self.failures.append(started)

    def open_connections(self) -> None:
        visits = []
        while not self.stopping.wait(INTERVAL_SECONDS):
            visits.append(threading.Thread(target=self.visit))
            visits[-1].start()
        for visit in visits:
            visit.join()
        self.opened = len(visits)

    def watch(self, link: ssl.SSLSocket) -> None:
        link.settimeout(NOTICE_SECONDS)
        with link:
            while True:
                is_last_wait = self.stopping.is_set()
                try:
                    if not link.recv(4096):
                        break
                except TimeoutError:
                    if is_last_wait:
                        return
                except OSError:
                    break
        self.closed_at.append(time.monotonic())

    def end(self, fault_at: float) -> dict[str, float]:
        """Stops the clients and returns the round's figures."""
        self.stopping.set()
        for thread in [self.opener, *self.watchers]:
            thread.join()
        outage = max(self.failures) - min(self.failures) + INTERVAL_SECONDS if self.failures else 0
        return {
            "outage": outage * 1000,
            "opened": self.opened,
            "failed": len(self.failures),
            "waiting": len(self.waiting),
            "notified": len(self.closed_at),
            "notified_ms": (max(self.closed_at, default=fault_at) - fault_at) * 1000,
        }


class HTTPSProcess:
    """Runs `HTTPSClients` in a child process, so that their threads cannot delay the plain clients."""

    def __init__(self, host: str) -> None:
        self.pipe, other_end = multiprocessing.Pipe()
        self.process = multiprocessing.get_context("fork").Process(target=self.run, args=(host, other_end), daemon=True)
        self.process.start()
        other_end.close()
        self.pipe.recv()

    @staticmethod
    def run(host: str, pipe: Connection) -> None:
        clients = HTTPSClients(host)
        pipe.send("ready")
        pipe.send(clients.end(fault_at=pipe.recv()))

    def end(self, fault_at: float) -> dict[str, float]:
        self.pipe.send(fault_at)
        figures: dict[str, float] = self.pipe.recv()
        self.process.join()
        self.pipe.close()
        return figures
