"""Starts the mix, and configures a gateway for it."""

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from lab import ROOT
from lab.certificates import make_certificate
from lab.checks import CheckError
from lab.mix import messages
from lab.mix.excuses import Excuses
from lab.mix.messages import BACKEND_HOSTS, endpoint, ip_version
from lab.mix.results import IDLE_CLIENTS, Entry, Kind, Outcome, Result, parse_entry
from lab.network import CLIENT, launcher, on
from lab.process import spawn, stop
from lab.waiting import wait_for


class Mix:
    """The backend runs on the script's own machine from the start, and the clients from `start` until `finish`."""

    def __init__(self, folder: Path, addresses: Sequence[str], machine: str | None = None) -> None:
        self.folder, self.addresses, self.machine = folder, addresses, machine
        self.versions = sorted({4, *map(ip_version, addresses)})
        self.certificate = make_certificate(folder, messages.SERVER_NAME, f"DNS:{messages.SERVER_NAME}")
        self.path = folder / "mix.journal"
        self.path.touch()
        self.journal, self.partial_line = self.path.open("rb"), b""
        self.entries: list[Entry] = []
        self.excuses = Excuses()
        self.backend = self.launch(None, "backend", *(BACKEND_HOSTS[version] for version in self.versions))
        wait_for("the backend", self.is_listening)

    def is_listening(self) -> bool:
        self.check()
        return bool(on(None, f"ss -Hltn sport = {messages.HTTP_BACKEND}"))

    def launch(self, machine: str | None, module: str, *arguments: str) -> subprocess.Popen[bytes]:
        command = [*launcher(machine), "/usr/bin/python3", "-Bm", f"lab.mix.{module}", str(self.path), *arguments]
        return spawn(command, self.folder / f"{module}.log", os.environ | {"PYTHONPATH": f"{ROOT}/Tests/Support"})

    def check(self) -> None:
        if self.backend.poll() is not None:
            raise CheckError(f"the backend has ended:\n{(self.folder / 'backend.log').read_text()}")

    def gateway_file(self) -> dict[str, Any]:
        tls = {"certificates": [self.certificate.files]}
        gateway: dict[str, Any] = {
            "virtualAddresses": self.addresses,
            "listeners": [
                {"name": "http", "port": messages.HTTP_PORT},
                {"name": "https", "port": messages.HTTPS_PORT, "tls": tls},
                {
                    "name": "proxy",
                    "port": messages.PROXY_PORT,
                    "tls": tls,
                    "proxyProtocolFrom": ["10.0.0.0/8", "fd00::/8"],
                },
                {"name": "tcp", "port": messages.TCP_PORT, "forwardTo": "tcp"},
            ],
            "routes": [{"path": "/", "upstream": "http"}, {"path": f"/{messages.GRPC_SERVICE}", "upstream": "grpc"}],
            "upstreams": [
                {"name": "http", "backends": [endpoint(CLIENT, messages.HTTP_BACKEND)]},
                {"name": "grpc", "backends": [endpoint(CLIENT, messages.GRPC_BACKEND)], "protocol": "http2"},
                {"name": "tcp", "backends": [endpoint(CLIENT, messages.TCP_BACKEND)]},
            ],
        }
        for version in self.versions:
            tcp, websocket = f"virtual-tcp{version}", f"virtual-websocket{version}"
            gateway["listeners"].append({"name": tcp, "port": messages.VIRTUAL_TCP_PORTS[version], "forwardTo": tcp})
            gateway["routes"].append({"path": f"/virtual{version}", "upstream": websocket})
            gateway["upstreams"] += [
                {"name": name, "backends": [endpoint(BACKEND_HOSTS[version], port)], "sourceAddress": "virtual"}
                for name, port in ((tcp, messages.TCP_BACKEND), (websocket, messages.VIRTUAL_WEBSOCKET_BACKEND))
            ]
        return gateway

    def start(self, seed: object = 0) -> None:
        self.read()
        self.entries, self.excuses = [], Excuses()
        self.clients = self.launch(self.machine, "clients", str(self.certificate.path), str(seed), *self.addresses)
        # All clients connect at once, and an idle one sends its second request at least half a second after its first.
        self.wait_for_responses(Kind.IDLE_HTTPS, IDLE_CLIENTS + 1)

    def read(self) -> list[Entry]:
        """Returns the entries that are new."""
        *lines, self.partial_line = (self.partial_line + self.journal.read()).split(b"\n")
        new = list(map(parse_entry, lines))
        self.entries += new
        return new

    def wait_until_served(self) -> None:
        """Waits until a request on a new connection succeeds."""
        self.read()
        self.wait_for_responses(Kind.NEW, 1)

    def wait_for_responses(self, kind: Kind, count: int) -> None:
        responses: list[Entry] = []

        def have_arrived() -> bool:
            if self.clients.poll() is not None:
                raise self.clients_error()
            responses.extend(entry for entry in self.read() if (entry.kind, entry.outcome) == (kind, Outcome.COMPLETED))
            return len(responses) >= count

        wait_for(f"a response to a client of the kind {kind}", have_arrived, interval=0.02)

    def clients_error(self) -> CheckError:
        return CheckError(f"the clients have crashed:\n{(self.folder / 'clients.log').read_text()[-3000:]}")

    def finish(self) -> Result:
        """Lets the requests in flight end, and tries each open connection once more."""
        stop(self.clients)
        if self.clients.returncode != 0:
            raise self.clients_error()
        self.check()
        self.read()
        return Result(self.entries)
