"""The cluster of a stored data set, and its backends. The data names fixed ports, so this needs a network namespace."""

import contextlib
import json
import socket
import ssl
import threading
from collections.abc import Iterator, Mapping
from hashlib import sha256
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from lab import ROOT
from lab.cluster import Cluster
from lab.waiting import TIMEOUT

CORPUS = ROOT / "Tests/Corpus/released"
PASSPHRASE = "sample passphrase of a backup"
# These are the listeners of gw1.
WEB_PORT, TLS_PORT = 15001, 15005
BACKEND_PORTS = (15031, 15032, 15033, 15035)
# The check program of a data set creates this file in the cluster's folder.
CHECK_MARKER = "check-ran"


class Backend(BaseHTTPRequestHandler):
    """Responds with the request's header X-Secret, or else with its own port."""

    def do_GET(self) -> None:
        body = self.headers.get("X-Secret", str(self.connection.getsockname()[1])).encode()
        self.send_response_only(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def handle(self) -> None:
        # Health checks reset their connections.
        with contextlib.suppress(ConnectionError):
            super().handle()


@contextlib.contextmanager
def backends() -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for port in BACKEND_PORTS:
            server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", port), Backend))
            threading.Thread(target=server.serve_forever, args=(0.1,), daemon=True).start()
            stack.callback(server.shutdown)
        yield


class StoredCluster(Cluster):
    def __init__(self, binary: str, folder: Path, size: int, environment: Mapping[str, str] | None = None) -> None:
        super().__init__(binary, folder, environment)
        for node in range(1, size + 1):
            self.admin_ports[node], self.raft_ports[node] = 15010 + node, 15020 + node
        (folder / "passphrase").write_text(PASSPHRASE)

    def document(self, path: str) -> dict[str, Any]:
        return dict(json.loads(self.get(1, path)))

    def level(self) -> int:
        return int(self.document("/v1/status")["featureLevel"])

    def backend_settings(self) -> dict[str, str]:
        """Returns the mode of each backend that is not simply enabled, by its upstream and address."""
        return {
            f"{upstream['name']} {backend['address']}": setting
            for upstream in self.document("/v1/status")["upstreams"]
            for backend in upstream["backends"]
            if (setting := "selected" if backend.get("selected") else backend["mode"]) != "enabled"
        }

    def drained_nodes(self) -> list[str]:
        return [node["name"] for node in self.document("/v1/status")["nodes"] if node["drained"]]


def responds(request: Mapping[str, Any]) -> bool:
    """Whether gw1 responds to the `path` and `headers` of a request with its `status`, and its `body` if it has one."""
    with contextlib.closing(HTTPConnection("127.0.0.1", WEB_PORT, timeout=TIMEOUT)) as connection:
        connection.request("GET", request["path"], headers=request.get("headers", {}))
        response = connection.getresponse()
        body = response.read().decode()
    return bool(response.status == request["status"] and body == request.get("body", body))


def served_certificate(host: str, context: ssl.SSLContext | None = None) -> str:
    """Returns the SHA-256 fingerprint of gw1's certificate for the host. Only `context` verifies it."""
    if context is None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with (
        socket.create_connection(("127.0.0.1", TLS_PORT), TIMEOUT) as connection,
        context.wrap_socket(connection, server_hostname=host) as client,
    ):
        return sha256(client.getpeercert(binary_form=True) or b"").hexdigest()
