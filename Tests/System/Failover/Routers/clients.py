"""Clients of the virtual addresses, each request on a new connection."""

import itertools
import socket
import threading
import time
from typing import Self

from testbed import ADDRESSES, PORT


def fetch(address, timeout):
    """Returns None for a correct response, and otherwise what went wrong."""
    try:
        with socket.create_connection((address, PORT), timeout) as connection:
            connection.sendall(b"GET / HTTP/1.1\r\nHost: example.org\r\nConnection: close\r\n\r\n")
            response = b"".join(iter(lambda: connection.recv(4096), b""))
    except OSError as error:
        return repr(error)
    return None if response.startswith(b"HTTP/1.1 200") else f"the response {response!r}"


def is_served(timeout=1):
    return all(fetch(address, timeout) is None for address in ADDRESSES)


class Clients:
    """Sends requests to each address for the duration of a `with` block, and gives up on each after `timeout`."""

    def __init__(self, timeout, per_address=2):
        self.timeout, self.is_done = timeout, threading.Event()
        self.failures, self.successes = [], {address: [] for address in ADDRESSES}
        self.slowest, self.failed_at = 0, []
        self.threads = [threading.Thread(target=self.work, args=[each]) for each in ADDRESSES * per_address]

    def __enter__(self) -> Self:
        self.started = time.monotonic()
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended = time.monotonic()
        self.is_done.set()
        for thread in self.threads:
            thread.join()

    def work(self, address):
        while not self.is_done.wait(0.002):
            start = time.monotonic()
            if failure := fetch(address, self.timeout):
                self.failures.append(f"{address}: {failure} after {start - self.started:.3f} s")
                self.failed_at.append(start)
            else:
                self.successes[address].append(time.monotonic())
                self.slowest = max(self.slowest, time.monotonic() - start)

    @property
    def count(self):
        return sum(map(len, self.successes.values()))

    @property
    def gap(self):
        """The longest time in which one of the addresses served nobody."""
        series = [sorted([self.started, *times, self.ended]) for times in self.successes.values()]
        return max(after - before for times in series for before, after in itertools.pairwise(times))

    @property
    def outage(self):
        """Lasts until the last failure, because a router with a dead and a live route still serves some clients."""
        return max(self.gap, max(self.failed_at, default=0) - min(self.failed_at, default=0))
