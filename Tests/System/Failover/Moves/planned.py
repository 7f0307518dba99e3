"""Planned moves over a smooth link: Chromium's secure WebSocket stays open, and open streams hardly delay others."""

import argparse
import asyncio
import base64
import contextlib
import hashlib
import re
import socket
import ssl
import statistics
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import secure
import testbed
from lab.browser import Browser, wait_for_settled_addresses
from lab.checks import CheckError
from lab.network import VIP, enter_namespaces
from lab.process import ending_descendants
from secure_clients import ECHO_BACKENDS, HTTPS_PORT

WEBSOCKET_GUID = b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
MAX_DELAY_SECONDS = 0.05
# Moves with and without streams are observed equally long, so that noise counts alike.
OBSERVED_SECONDS = 2.5
PAGE = b"""<!doctype html><script>
const state = { opened: 0, closed: 0, sent: 0, received: 0, wrong: 0 };
const socket = new WebSocket(`wss://${location.host}/echo4`);
socket.onopen = () => { state.opened++; setInterval(() => socket.send(String(state.sent++)), 10); };
socket.onmessage = (message) => { if (message.data !== String(state.received++)) state.wrong++; };
socket.onclose = () => state.closed++;
</script>"""


async def serve(reader, writer):
    """Serves the page, an endless event stream, and a WebSocket that echoes short messages."""
    with contextlib.suppress(OSError, asyncio.IncompleteReadError), contextlib.closing(writer):
        while not (key := re.search(rb"(?i)sec-websocket-key: (\S+)", head := await reader.readuntil(b"\r\n\r\n"))):
            if head.startswith(b"GET /events"):
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
                while True:
                    writer.write(b"data: tick\n\n")
                    await writer.drain()
                    await asyncio.sleep(0.05)
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: %d\r\n\r\n" % len(PAGE) + PAGE)
        accept = base64.b64encode(hashlib.sha1(key[1] + WEBSOCKET_GUID).digest())
        writer.write(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n")
        writer.write(b"Sec-WebSocket-Accept: " + accept + b"\r\n\r\n")
        while True:
            first, length, *mask = await reader.readexactly(6)
            message = await reader.readexactly(length & 0x7F)
            writer.write(bytes([first, len(message), *(byte ^ mask[i % 4] for i, byte in enumerate(message))]))


async def run_backends():
    for address in (testbed.BACKEND, *ECHO_BACKENDS.values()):
        await asyncio.start_server(serve, *address)
    await asyncio.Event().wait()


class Moves:
    def __init__(self, binary, directory):
        machines, tls = testbed.Lab("planned"), secure.listener_tls(directory)
        threading.Thread(target=lambda: asyncio.run(run_backends()), daemon=True).start()
        self.context = ssl.create_default_context(cafile=tls["certificates"][0]["certificate"])
        self.cluster = testbed.Nodes(
            machines, directory, binary, testbed.gateway_file(secure.configuration(tls)), tls=True
        )
        self.cluster.wait_until_well()

    def move(self):
        before = self.cluster.wait_until("one machine has the addresses", self.cluster.holders)
        self.cluster.order(1, "leader", "transfer")
        self.cluster.wait_until("another machine has them", lambda: self.cluster.holders() not in (None, before))

    def connect(self):
        return self.context.wrap_socket(socket.create_connection((VIP, HTTPS_PORT), 30), server_hostname="moves")

    @staticmethod
    def get(connection, path, end, fields=""):
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: moves\r\n{fields}\r\n".encode())
        received = b""
        while end not in received:
            if not (part := connection.recv(4096)):
                raise CheckError(f"the connection ended during GET {path}")
            received += part

    def longest_request(self, has_streams):
        """Returns the seconds that the slowest request on a keep-alive connection takes during one move."""
        with contextlib.ExitStack() as stack:
            if has_streams:
                upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: a2V5\r\n"
                self.get(stack.enter_context(self.connect()), "/events", b"tick")
                self.get(stack.enter_context(self.connect()), "/echo4", b"\r\n\r\n", upgrade)
            connection, longest = stack.enter_context(self.connect()), 0
            move = stack.enter_context(ThreadPoolExecutor()).submit(self.move)
            end = time.monotonic() + OBSERVED_SECONDS
            while not move.done() or time.monotonic() < end:
                began = time.monotonic()
                self.get(connection, "/", b"</script>")
                longest = max(longest, time.monotonic() - began)
                time.sleep(0.002)
            move.result()
            self.get(connection, "/", b"</script>")
        return longest

    def check_delay(self, count):
        pairs = [
            (self.longest_request(has_streams=False), self.longest_request(has_streams=True)) for _ in range(count)
        ]
        alone, beside = (statistics.median(times) for times in zip(*pairs, strict=True))
        print(f"slowest request, median of {count} moves: {alone * 1000:.0f} ms, {beside * 1000:.0f} ms beside streams")
        if beside - alone > MAX_DELAY_SECONDS:
            raise CheckError(f"open streams delay other requests by more than {MAX_DELAY_SECONDS} s: {pairs}")

    def check_browser(self, browser, count):
        def wait_for_echoes():
            goal = browser.run("return state.sent") + 10
            browser.wait(lambda: browser.run(f"return state.received >= {goal} || state.closed"), "no echo arrives")
            state = browser.run("return state")
            if (state["opened"], state["closed"], state["wrong"]) != (1, 0, 0):
                raise CheckError(f"the WebSocket of Chromium has failed: {state}")
            return state["received"]

        browser.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        browser.open(f"https://{VIP}:{HTTPS_PORT}/")
        protocol = browser.run("return performance.getEntriesByType('navigation')[0].nextHopProtocol")
        for _ in range(count):
            wait_for_echoes()
            self.move()
        self.cluster.upgrade(self.cluster.holders()[VIP])
        echoes = wait_for_echoes()
        print(f"Chromium, page by {protocol}: one WebSocket, {count} moves, an upgrade, {echoes} echoes in order")


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("binary")
    parser.add_argument("--count", type=int, default=10, help="of moves in each check")
    options = parser.parse_args()
    enter_namespaces()
    with tempfile.TemporaryDirectory(prefix="gwnode-moves-", dir="/var/tmp") as directory, ending_descendants():
        moves = Moves(str(Path(options.binary).resolve()), directory)
        wait_for_settled_addresses()
        try:
            with Browser(f"{directory}/browser") as browser:
                moves.check_browser(browser, options.count)
            moves.check_delay(options.count)
        except (OSError, AssertionError) as failure:
            print(moves.cluster.log_tails(20))
            print(f"FAILED: {failure}")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
