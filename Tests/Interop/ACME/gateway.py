"""Three nodes that serve the same HTTP and HTTPS ports, each on its own address."""

import socket
import ssl
import time
from pathlib import Path
from typing import Any

from lab.cluster import Cluster
from lab.waiting import wait_for

NODES = (1, 2, 3)
TIMEOUT = 120


def address(node: int) -> str:
    return f"127.0.0.{node}"


class Gateway(Cluster):
    def __init__(
        self, binary: str, folder: Path, http: int, https: int, *, tls: bool = True, **settings: object
    ) -> None:
        super().__init__(binary, folder)
        self.http, self.https = http, https
        listen = [{"http": f"{address(n)}:{http}", "https": f"{address(n)}:{https}"} for n in NODES]
        self.configure(listen, tls=tls, workers=1, timing="cautious", virtualAddress=None, **settings)

    def write_gateway_file(self, acme: dict[str, Any], *, has_http: bool = True) -> None:
        listeners: list[dict[str, Any]] = [{"name": "https", "port": self.https, "tls": {"acme": acme}}]
        if has_http:
            listeners.append({"name": "http", "port": self.http, "redirectTo": "https"})
        routes = [{"path": "/", "respond": {"body": "hello"}}]
        self.write("gateway.json5", {"listeners": listeners, "routes": routes, "upstreams": []})

    def key(self, node: int) -> Path:
        return self.folder / f"data{node}" / "encryption.key"

    def certificate(self, node: int, name: str) -> bytes | None:
        """Returns the certificate that the node presents for this server name."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        try:
            with (
                socket.create_connection((address(node), self.https), 2) as plain,
                context.wrap_socket(plain, server_hostname=name) as secured,
            ):
                return secured.getpeercert(binary_form=True)
        except OSError:
            return None

    def first_certificate(self, node: int, name: str) -> bytes | None:
        """Returns the certificate of the first handshake after the node has opened its port."""
        deadline = time.monotonic() + TIMEOUT
        while time.monotonic() < deadline:
            with socket.socket() as probe:
                if probe.connect_ex((address(node), self.https)) == 0:
                    return self.certificate(node, name)
        return None

    def shared(self, name: str, *nodes: int, besides: bytes | None = None) -> bytes:
        """Waits until these nodes present the same certificate, other than `besides`, and returns it."""

        def find() -> bytes | None:
            found = {self.certificate(n, name) for n in nodes}
            return found.pop() if len(found) == 1 and not found & {None, besides} else None

        # A renewal takes most of a minute, and each poll costs a handshake for each node.
        return wait_for(f"one certificate for {name} at nodes {nodes}", find, TIMEOUT, interval=0.25)
