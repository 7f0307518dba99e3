"""Runs an example's gateway file on three nodes, with loopback addresses and free ports in place of its own."""

import contextlib
import json
import re
import socket
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from lab import ROOT
from lab.certificates import Certificate, make_certificate
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.waiting import TIMEOUT, wait_for

EXAMPLES = ROOT / "cluster-configs"
VIRTUAL_ADDRESS = "127.0.0.10"
NODE_ADDRESSES = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]
SERVERS = ["127.0.0.21", "127.0.0.22", "127.0.0.23"]


class Example:
    def __init__(self, name: str, binary: str, folder: Path) -> None:
        text = (EXAMPLES / name / "gateway.json5").read_text()
        written = sorted(set(map(int, re.findall(r"port: (\d+)", text))))
        self.ports = dict(zip(written, free_ports(len(written)), strict=True))
        text = re.sub(r"(?<=[: ])\d{4}\b|(?<=port: )80\b", lambda port: str(self.ports[int(port[0])]), text)
        text = text.replace("192.0.2.", "127.0.0.").replace("10.0.0.", "127.0.0.")
        self.text = text.replace("/etc/gwnode", str(folder))
        self.cluster = Cluster(binary, folder)

    @contextlib.contextmanager
    def running(self, secrets: Mapping[str, str] | None = None, **settings: object) -> Iterator[None]:
        cluster = self.cluster
        listeners = re.findall(r'name: "([\w-]+)", port: (\d+)', self.text)
        listen = [{name: f"{address}:{port}" for name, port in listeners} for address in NODE_ADDRESSES]
        cluster.configure(listen, gatewayFile=None, encryptionKey="encryption.key", **settings)
        (cluster.folder / "gateway.json5").write_text(self.text)
        with cluster:
            try:
                cluster.start(*cluster.nodes)
                for name, value in (secrets or {}).items():
                    (cluster.folder / name).write_text(value)
                    self.change("secrets", "set", name, "--file", name)
                self.change("config", "apply", "--yes", "gateway.json5")
                yield
            except Exception as error:
                error.add_note(f"{cluster.run('status', '--stale')[1]}\n{cluster.log_tails(15)}")
                raise

    def change(self, *arguments: str) -> None:
        """Repeats a command until it succeeds, because a busy machine can cause an election at any time."""
        wait_for(f"`{' '.join(arguments)}`", lambda: self.cluster.run(*arguments)[0] == 0)

    def backends(self, node: int, upstream: str) -> dict[str, dict[str, Any]]:
        """Returns the node's view of the upstream's backends, by IP address."""
        upstreams = json.loads(self.cluster.get(node, "/v1/status?stale"))["upstreams"]
        found = [backend for entry in upstreams if entry["name"] == upstream for backend in entry["backends"]]
        return {backend["address"].partition(":")[0]: backend for backend in found}

    def problem(self, text: str) -> dict[str, str] | None:
        """Returns a problem in the status whose description contains the text."""
        problems = self.cluster.status(next(iter(self.cluster.processes))).get("problems", [])
        return next((problem for problem in problems if text in problem["what"]), None)

    def wait_for_backend(self, upstream: str, server: str, **expected: object) -> None:
        def is_so(node: int) -> bool:
            with contextlib.suppress(OSError):
                return expected.items() <= self.backends(node, upstream).get(server, {}).items()
            return False

        wait_for(f"{server} of {upstream} with {expected}", lambda: all(map(is_so, self.cluster.nodes)))


def wait_until_closed(connection: socket.socket) -> None:
    """Raises TimeoutError if the connection stays open."""
    connection.settimeout(TIMEOUT)
    with connection, contextlib.suppress(ConnectionResetError):
        while connection.recv(4096):
            pass


def output_of(*command: object, folder: Path | None = None) -> str | None:
    """Returns a command's output, or None if it fails."""
    result = subprocess.run(
        list(map(str, command)), cwd=folder, capture_output=True, text=True, timeout=TIMEOUT, check=False
    )
    return result.stdout.strip() if result.returncode == 0 else None


def api_server_certificate(folder: Path) -> Certificate:
    return make_certificate(folder, "kubernetes-ca", f"DNS:kubernetes,IP:{VIRTUAL_ADDRESS}")
