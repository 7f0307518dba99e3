"""Quick scenarios in which small servers stand in for Patroni and the Kubernetes API.

A busy machine can fail any health check, so these wait for what must happen, and assert only what no delay can change.
"""

import contextlib
import http.client
import json
import socket
import ssl
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from example import NODE_ADDRESSES, SERVERS, VIRTUAL_ADDRESS, Example, api_server_certificate, wait_until_closed
from lab.waiting import TIMEOUT, wait_for


def serve(host: str, port: int, passes: Callable[[str, str], bool], tls: ssl.SSLContext | None = None) -> None:
    """Responds with the server's address, and with 200 if `passes` holds for that address and the path."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self) -> None:
            self.send_response(200 if passes(host, self.path) else 503)
            self.send_header("Content-Length", str(len(host)))
            self.end_headers()
            self.wfile.write(host.encode())

        def handle(self) -> None:
            with contextlib.suppress(OSError):
                super().handle()

        def log_message(self, *_: object) -> None:
            pass

    server = ThreadingHTTPServer((host, port), Handler)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def session(connection: http.client.HTTPConnection, server: str) -> socket.socket | None:
    """Returns the open connection if it leads to the server."""
    with contextlib.suppress(OSError, http.client.HTTPException):
        connection.request("GET", "/")
        if connection.getresponse().read().decode() == server:
            return connection.sock
    connection.close()
    return None


def patroni(binary: str, folder: Path) -> None:
    example = Example("patroni", binary, folder)
    first, second, _ = SERVERS
    primaries = {first}
    for host in (first, second):
        serve(host, example.ports[5432], lambda *_: True)
        serve(host, example.ports[8008], lambda host, path: path == "/read-only" or host in primaries)

    def connect(server: str, address: str = VIRTUAL_ADDRESS, port: int = 5432) -> socket.socket:
        connection = http.client.HTTPConnection(address, example.ports[port], timeout=TIMEOUT)
        return wait_for(f"a connection to {server} at {address}", lambda: session(connection, server))

    with example.running():
        sessions = [connect(first, address) for address in (VIRTUAL_ADDRESS, *NODE_ADDRESSES)]
        with connect(first, port=5433), connect(second, port=5433):
            wait_for(
                "a healthy cluster", lambda: not json.loads(example.cluster.get(1, "/v1/status?stale"))["problems"]
            )
        print("ok: Patroni: a replica is no problem")

        primaries = {second}
        for connection in sessions:
            wait_until_closed(connection)
        connection = connect(second)
        print("ok: Patroni: a switchover closes the connections to the former primary on every node")

        primaries = {first, second}
        example.wait_for_backend("primary", first, healthy=True)
        example.change("backend", "select", "primary", f"{first}:{example.ports[5432]}")
        wait_until_closed(connection)
        connect(first).close()
        print("ok: Patroni: an operator can select a backend")

        example.cluster.kill(2, 3)
        primaries = {second}
        connect(second, NODE_ADDRESSES[0]).close()
        print("ok: Patroni: a node without a quorum follows the only primary")


def kubernetes(binary: str, folder: Path) -> None:
    example = Example("kubernetes", binary, folder)
    certificate, key = api_server_certificate(folder)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate, key)
    for host in SERVERS:
        serve(host, example.ports[6443], lambda host, path: path != "/readyz" or host != SERVERS[0], tls)
    client = http.client.HTTPSConnection(
        VIRTUAL_ADDRESS, example.ports[6443], timeout=TIMEOUT, context=ssl.create_default_context(cafile=certificate)
    )
    with example.running():
        example.wait_for_backend("api-servers", SERVERS[0], healthy=False, reason="status 503")
        for server in SERVERS[1:]:
            wait_for(f"a connection to {server}", lambda server=server: session(client, server))
            client.close()
        print("ok: Kubernetes: checks use TLS of their own, and the clients' TLS passes through")
