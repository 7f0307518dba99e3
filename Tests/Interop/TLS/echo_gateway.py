"""A node that ends TLS in front of backends that send back what they receive."""

import contextlib
import http.server
import os
import socketserver
import tempfile
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from lab.certificates import EC_KEY, RSA_KEY, make_certificate
from lab.cluster import Cluster
from lab.ports import accepts, free_ports
from lab.waiting import wait_for


class Suite(NamedTuple):
    code: int
    name: str
    openssl: str

    @property
    def is_tls13(self) -> bool:
        return "_WITH_" not in self.name

    @property
    def host(self) -> str:
        """The server name that selects a certificate of the right kind."""
        return "rsa.localhost" if "_RSA_" in self.name else "localhost"


SUITES = (
    Suite(0x1301, "TLS_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256"),
    Suite(0x1302, "TLS_AES_256_GCM_SHA384", "TLS_AES_256_GCM_SHA384"),
    Suite(0x1303, "TLS_CHACHA20_POLY1305_SHA256", "TLS_CHACHA20_POLY1305_SHA256"),
    Suite(0xC02B, "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "ECDHE-ECDSA-AES128-GCM-SHA256"),
    Suite(0xC02C, "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "ECDHE-ECDSA-AES256-GCM-SHA384"),
    Suite(0xCCA9, "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"),
    Suite(0xC02F, "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"),
    Suite(0xC030, "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "ECDHE-RSA-AES256-GCM-SHA384"),
    Suite(0xCCA8, "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"),
)
KEYS = {"localhost": EC_KEY, "rsa.localhost": RSA_KEY}
PAGE = b"""<body><script>
const text = Array.from({length: 200000}, (_, number) => number).join();
const request = new XMLHttpRequest();
request.open("POST", "/", false);
request.send(text);
document.body.textContent = request.responseText === text ? "echo " + "intact" : "echo differs";
</script>"""


class Gateway(NamedTuple):
    tcp: int
    https: int
    pid: int
    folder: Path


class StreamEcho(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        with contextlib.suppress(ConnectionError):
            while data := self.request.recv(1 << 16):
                self.request.sendall(data)


class BodyEcho(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.respond(PAGE)

    def do_POST(self) -> None:
        self.respond(self.rfile.read(int(self.headers["Content-Length"])))

    def respond(self, body: bytes) -> None:
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def listening(handler: type[socketserver.BaseRequestHandler]) -> Iterator[int]:
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


@contextlib.contextmanager
def echo_gateway(binary: str, environment: Mapping[str, str] | None = None) -> Iterator[Gateway]:
    with (
        tempfile.TemporaryDirectory() as name,
        listening(StreamEcho) as stream,
        listening(BodyEcho) as body,
        Cluster(binary, Path(name), {**os.environ, **(environment or {})}) as cluster,
    ):
        files = [make_certificate(cluster.folder, host, f"DNS:{host}", key=key).files for host, key in KEYS.items()]
        tls = {"certificates": files}
        tcp, https = free_ports(2)
        listeners = [
            {"name": "tcp", "port": tcp, "tls": tls, "forwardTo": "stream"},
            {"name": "https", "port": https, "tls": tls},
        ]
        upstreams = [
            {"name": name, "backends": [f"127.0.0.1:{port}"], "health": {"type": "none"}, "timeouts": {"connect": "1m"}}
            for name, port in (("stream", stream), ("body", body))
        ]
        routes = [{"path": "/", "upstream": "body"}]
        cluster.write("gateway.json5", {"listeners": listeners, "routes": routes, "upstreams": upstreams})
        cluster.configure([{"tcp": f"127.0.0.1:{tcp}", "https": f"127.0.0.1:{https}"}], virtualAddress=None, workers=1)
        cluster.start(1)
        try:
            wait_for("the listeners", lambda: accepts(tcp) and accepts(https))
            # A ticket from before the cluster's first key would not resume its session.
            wait_for("the ticket key", lambda: "rotated the session ticket key" in str(cluster.logs()))
            yield Gateway(tcp, https, cluster.processes[1].pid, cluster.folder)
        except Exception as error:
            error.add_note(cluster.log_tails())
            raise
