"""Machines that change between the previous release and this program, and clients of their virtual address."""

import contextlib
import json
import signal
import threading
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from lab.checks import check
from lab.cluster import Cluster
from lab.network import CLIENT, VIP, Network
from lab.process import send_signal, wait_for_exit
from lab.waiting import TIMEOUT, wait_for

PORT, BACKEND_PORT = 8080, 9000
BODY = b"hello"
REQUEST_INTERVAL = 0.02


class Backend(BaseHTTPRequestHandler):
    """Holds a request for /held back until `may_respond` is set."""

    protocol_version = "HTTP/1.1"
    is_holding, may_respond = threading.Event(), threading.Event()

    def do_GET(self) -> None:
        if self.path == "/held":
            self.is_holding.set()
            self.may_respond.wait()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(BODY)))
        self.end_headers()
        self.wfile.write(BODY)

    def handle(self) -> None:
        # A node that exits resets its idle connections.
        with contextlib.suppress(ConnectionError):
            super().handle()


def start_backend() -> None:
    threading.Thread(target=ThreadingHTTPServer((CLIENT, BACKEND_PORT), Backend).serve_forever, daemon=True).start()


def connect(address: str = VIP) -> HTTPConnection:
    return HTTPConnection(address, PORT, timeout=TIMEOUT)


def is_served(connection: HTTPConnection) -> bool:
    connection.request("GET", "/")
    return connection.getresponse().read() == BODY


def wait_until_served() -> None:
    def poll() -> bool:
        with contextlib.closing(connect()) as connection:
            return is_served(connection)

    wait_for("a response at the virtual address", poll, ignoring=(OSError,))


@contextlib.contextmanager
def load() -> Iterator[None]:
    """One client keeps its connection and one opens a new one for each request. Neither repeats a request."""
    has_ended = threading.Event()
    failures: list[str] = []
    served = {True: 0, False: 0}

    def send_requests(*, keeps_alive: bool) -> None:
        with contextlib.closing(connect()) as connection:
            while not has_ended.wait(REQUEST_INTERVAL):
                try:
                    failure = None if is_served(connection) else "a wrong response"
                except (OSError, HTTPException) as error:
                    failure = repr(error)
                if failure:
                    failures.append(f"{failure} on a {'kept' if keeps_alive else 'new'} connection")
                else:
                    served[keeps_alive] += 1
                if failure or not keeps_alive:
                    connection.close()

    wait_until_served()
    clients = [threading.Thread(target=send_requests, kwargs={"keeps_alive": kind}, daemon=True) for kind in served]
    for client in clients:
        client.start()
    try:
        yield
    finally:
        has_ended.set()
    for client in clients:
        client.join()
    check(
        f"{sum(served.values())} requests were served, and none failed {failures[:5]}",
        holds=all(served.values()) and not failures,
    )


def gateway_file(*routes: dict[str, Any], **upstream_settings: object) -> dict[str, Any]:
    """Without arguments, the file has only keys of level 1."""
    backends = [{"address": f"{CLIENT}:{BACKEND_PORT}"}]
    return {
        "virtualAddresses": [VIP],
        "listeners": [{"name": "web", "port": PORT}],
        "routes": [*routes, {"path": "/", "upstream": "app"}],
        "upstreams": [{"name": "app", "backends": backends, "health": {"type": "none"}, **upstream_settings}],
    }


class Nodes(Cluster):
    """The program `founder` starts the cluster, because this one would give it the newest level at once."""

    def __init__(self, founder: str, folder: Path, size: int) -> None:
        super().__init__(founder, folder, network=Network(size))
        self.write("gateway.json5", gateway_file())
        # Nodes without certificates would create a CA, which needs level 3.
        self.configure(
            [{"web": f"0.0.0.0:{PORT}"}] * size,
            tls=True,
            timing="cautious",
            workers=1,
            fileRoots=[str(folder / "site")],
        )
        (folder / "site").mkdir()
        for node in self.nodes:
            self.install(node, program=founder)
        self.start(*self.nodes)

    def document(self, node: int, path: str) -> dict[str, Any]:
        return dict(json.loads(self.get(node, path)))

    def pid(self, node: int) -> int:
        return int(self.document(node, "/v1/node")["pid"])

    def level(self) -> int:
        """gw1 always runs when a test asks."""
        return int(self.document(1, "/v1/status")["featureLevel"])

    def last_announcement(self, node: int) -> str:
        """Returns the event with which the replicated state has last recorded the node's version."""
        texts = [event["text"] for event in self.document(1, "/v1/events")["events"]]
        return next((text for text in reversed(texts) if text.startswith(f"node {node} is ")), "")

    def shut_down(self, node: int) -> None:
        """Stops the node's current process, which is not the one that `start` has started if it was upgraded."""
        pid = self.pid(node)
        send_signal(signal.SIGTERM, [pid])
        wait_for_exit(pid)
        self.stop(node)

    def start_with(self, node: int, program: str) -> None:
        self.install(node, program=program)
        self.start(node)
        self.wait_until_connected()

    def restart_with(self, node: int, program: str) -> None:
        self.shut_down(node)
        self.start_with(node, program)

    def hand_over_to(self, node: int, program: str) -> None:
        """Uses the command line of the installed program, as `systemctl reload` does."""
        self.install(node, program=program)
        self.check_output("upgrade", via=[node], binary=program)
