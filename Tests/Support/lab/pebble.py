"""Pebble with its name server, and a gate in front of it that the test can close."""

import contextlib
import json
import os
import socket
import ssl
import threading
import urllib.request
from pathlib import Path

from lab.certificates import make_certificate
from lab.ports import accepts, free_ports
from lab.process import spawn, stop
from lab.waiting import wait_for


class Gate:
    """Forwards the first `passes` connections. Later ones set `is_held` and wait until `is_open` is set."""

    def __init__(self, target: int, passes: int, server: socket.socket | None = None) -> None:
        self.target = target
        self.left = passes
        self.is_held = threading.Event()
        self.is_open = threading.Event()
        self.server = server or socket.create_server(("127.0.0.1", 0))
        self.port: int = self.server.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        while True:
            client, _ = self.server.accept()
            self.left -= 1
            threading.Thread(target=self.serve, args=(client, self.left < 0), daemon=True).start()

    def serve(self, client: socket.socket, is_held: bool) -> None:  # noqa: FBT001
        if is_held and not self.is_open.is_set():
            self.is_held.set()
            self.is_open.wait()
        with contextlib.suppress(OSError):
            backend = socket.create_connection(("127.0.0.1", self.target))
            for end in (client, backend):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.copy, args=(client, backend), daemon=True).start()
            self.copy(backend, client)

    @staticmethod
    def copy(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)


class SerialGate(Gate):
    """Forwards one connection, and so one request, at a time. Pebble can deadlock under concurrent orders."""

    def __init__(self, target: int, server: socket.socket | None = None) -> None:
        self.turn = threading.Lock()
        super().__init__(target, passes=0, server=server)
        self.is_open.set()

    def serve(self, client: socket.socket, is_held: bool) -> None:  # noqa: FBT001
        with self.turn:
            super().serve(client, is_held)


class Authority:
    def __init__(  # noqa: PLR0913
        self, folder: Path, http: int, tls: int, address: str, lifetime: int, *, name_server: str = ""
    ) -> None:
        """Pebble asks `name_server`, or else one of its own that gives every name `address`."""
        self.folder = folder
        self.port, self.management, self.dns, self.names = free_ports(4)
        self.name_server = name_server or f"127.0.0.1:{self.dns}"
        make_certificate(folder, "pebble", "DNS:localhost,IP:127.0.0.1")
        config = {
            "listenAddress": f"127.0.0.1:{self.port}",
            "managementListenAddress": f"127.0.0.1:{self.management}",
            "certificate": str(folder / "pebble.crt"),
            "privateKey": str(folder / "pebble.key"),
            "httpPort": http,
            "tlsPort": tls,
            "certificateValidityPeriod": lifetime,
        }
        (folder / "pebble.json").write_text(json.dumps({"pebble": config}))
        flags = {"management": f"127.0.0.1:{self.names}", "dns01": f"127.0.0.1:{self.dns}", "defaultIPv4": address}
        off = ["http01", "https01", "tlsalpn01", "defaultIPv6"]
        arguments = [f"-{name}={value}" for name, value in flags.items()] + [f"-{name}=" for name in off]
        self.resolver = spawn(["pebble-challtestsrv", *arguments], folder / "names.log")
        self.start(refused_nonces=0)

    def start(self, refused_nonces: int) -> None:
        """Starts Pebble with an empty state. It rejects `refused_nonces` per cent of the valid nonces."""
        self.log = self.folder / f"pebble-{refused_nonces}.log"
        environment = os.environ | {
            "PEBBLE_VA_NOSLEEP": "1",
            "PEBBLE_WFE_NONCEREJECT": str(refused_nonces),
            "PEBBLE_AUTHZREUSE": "0",
        }
        command = ["pebble", "-config", str(self.folder / "pebble.json"), "-dnsserver", self.name_server]
        self.pebble = spawn(command, self.log, environment)
        wait_for("Pebble", lambda: accepts(self.port))

    def break_name(self, name: str) -> None:
        self.change_name("set-servfail", name)

    def repair_name(self, name: str) -> None:
        self.change_name("clear-servfail", name)

    def change_name(self, action: str, name: str) -> None:
        body = json.dumps({"host": name}).encode()
        request = urllib.request.Request(f"http://127.0.0.1:{self.names}/{action}", body)
        urllib.request.urlopen(request).close()

    def root_certificate(self) -> bytes:
        context = ssl.create_default_context(cafile=self.folder / "pebble.crt")
        wait_for("Pebble's management port", lambda: accepts(self.management))
        with urllib.request.urlopen(f"https://127.0.0.1:{self.management}/roots/0", context=context) as response:
            return bytes(response.read())

    @property
    def orders(self) -> int:
        return self.log.read_text().count("Added order")

    def close(self) -> None:
        stop(self.pebble, self.resolver)
