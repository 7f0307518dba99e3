"""A cluster of gwnode processes on loopback."""

import json
import subprocess
import urllib.request
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from harness import free_ports
from process import TIMEOUT, CheckError, spawn, stop, wait_for


class Cluster:
    """Node N reads gwN.json5 in `folder` and logs to gwN.log. Leaving a `with` block kills the nodes."""

    def __init__(self, binary: str, folder: Path, environment: Mapping[str, str] | None = None) -> None:
        self.binary, self.folder, self.environment = binary, folder, environment
        self.raft_ports: dict[int, int] = {}
        self.admin_ports: dict[int, int] = {}
        self.binaries: dict[int, str] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill(*self.processes)

    @property
    def nodes(self) -> list[int]:
        return list(self.admin_ports)

    def configure(self, listen: Sequence[Mapping[str, str]], *, tls: bool = False, **settings: object) -> None:
        """Writes a node file for each item of `listen`. A setting replaces the default; None omits the key."""
        peers = []
        for node in range(1, len(listen) + 1):
            raft, admin = self.raft_ports[node], self.admin_ports[node] = free_ports(2)
            peers.append({"id": node, "name": f"gw{node}", "raft": f"127.0.0.1:{raft}", "admin": f"127.0.0.1:{admin}"})
        for node, addresses in enumerate(listen, 1):
            certificate = {"authority": "ca.crt", "certificate": f"node-{node}.crt", "key": f"node-{node}.key"}
            defaults = {
                "cluster": "test",
                "node": {"id": node, "name": f"gw{node}"},
                "dataDirectory": f"data{node}",
                "listen": addresses,
                "admin": peers[node - 1]["admin"],
                "peers": peers,
                "virtualAddress": {"provider": "loopback"},
                "gatewayFile": "gateway.json5",
                "nodeCertificate": certificate if tls else None,
            }
            self.write(f"gw{node}.json5", {k: v for k, v in (defaults | settings).items() if v is not None})
        if tls:
            self.check_output("certificates", "init", "--directory", ".", via=[])
            self.check_output("certificates", "issue", "gw1.json5", "--directory", ".", via=[])

    def write(self, name: str, document: Mapping[str, object]) -> None:
        (self.folder / name).write_text(json.dumps(document))

    def start(self, *nodes: int, binary: str | None = None) -> None:
        for node in nodes:
            self.binaries[node] = binary or self.binary
            command = [self.binaries[node], "run", "--config", str(self.folder / f"gw{node}.json5")]
            self.processes[node] = spawn(command, self.folder / f"gw{node}.log", self.environment)

    def stop(self, *nodes: int) -> None:
        stop(*(self.processes.pop(node) for node in nodes))

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self.processes[node].kill()
            self.processes.pop(node).wait()

    def restart(self, node: int, binary: str | None = None) -> None:
        self.stop(node)
        self.start(node, binary=binary)

    def run(self, *arguments: str, via: Iterable[int] | None = None, binary: str | None = None) -> tuple[int, str]:
        """Returns a command's exit code and output. `via` selects the nodes for --admin, by default all."""
        admin = ",".join(f"127.0.0.1:{self.admin_ports[node]}" for node in (self.nodes if via is None else via))
        result = subprocess.run(
            [binary or self.binary, *arguments, *(["--admin", admin] if admin else [])],
            cwd=self.folder,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )
        return result.returncode, result.stdout.strip() or result.stderr.strip()

    def check_output(self, *arguments: str, via: Iterable[int] | None = None, binary: str | None = None) -> str:
        code, output = self.run(*arguments, via=via, binary=binary)
        if code != 0:
            raise CheckError(f"`{' '.join(arguments)}` exits with {code}: {output}")
        return output

    def get(self, node: int, path: str) -> bytes:
        """Returns the body of a response from the node's admin API."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.admin_ports[node]}{path}", timeout=TIMEOUT) as response:
            return bytes(response.read())

    def status(self, node: int) -> dict[str, Any]:
        """Returns the node's own view of the cluster, which is empty if the node does not respond."""
        _, output = self.run("status", "--stale", "--format", "json", via=[node], binary=self.binaries[node])
        try:
            return dict(json.loads(output))
        except ValueError:
            return {}

    def wait_for_leader(self) -> int:
        """Waits until exactly one node reports that it leads, and returns that node."""

        def only_leader() -> int | None:
            leaders = [node for node in self.nodes if self.status(node).get("leader") == node]
            return leaders[0] if len(leaders) == 1 else None

        return wait_for("a leader", only_leader)

    def wait_until_connected(self) -> None:
        """Waits until every node sees all others and a leader, and has a configuration."""

        def is_connected(node: int) -> bool:
            status = self.status(node)
            return bool(status.get("leader") and status.get("revision")) and all(n["alive"] for n in status["nodes"])

        wait_for("nodes that see each other", lambda: all(map(is_connected, self.nodes)))

    def wait_for_status(self, *codes: int, timeout: float = TIMEOUT) -> None:
        """Waits until `gwnode status` exits with one of `codes`. It exits with 0 if the cluster is healthy."""
        try:
            wait_for(f"a status with an exit code in {codes}", lambda: self.run("status")[0] in codes, timeout)
        except CheckError as error:
            error.add_note(f"{self.run('status')[1]}\n{self.log_tails()}")
            raise

    def logs(self) -> dict[str, list[str]]:
        """Returns the lines of every log in the folder, by file name."""
        return {path.name: path.read_text(errors="replace").splitlines() for path in sorted(self.folder.glob("*.log"))}

    def log_tails(self, count: int = 8) -> str:
        return "\n".join(f"{name}: {line}" for name, lines in self.logs().items() for line in lines[-count:])
