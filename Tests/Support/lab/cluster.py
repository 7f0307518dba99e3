"""A cluster of gwnode processes, on loopback or on the machines of a network."""

import contextlib
import http.client
import json
import lzma
import re
import secrets
import shutil
import socket
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from lab.checks import CheckError
from lab.exits import ExitWatch
from lab.network import Network, launcher
from lab.ports import free_ports
from lab.process import final_checks, run, spawn, stop
from lab.waiting import TIMEOUT, WaitError, wait_for

TOKEN_FILE = "admin.token"


def unpacked(program: str, directory: Path | str) -> str:
    """Returns the path of the program, which is unpacked first if it is compressed."""
    if not program.endswith(".xz"):
        return program
    path = Path(directory) / "gwnode-released"
    with lzma.open(program) as packed, path.open("wb") as file:
        shutil.copyfileobj(packed, file)
    path.chmod(0o755)
    return str(path)


class Cluster:
    """Node N reads gwN.json5 in `folder` and logs to gwN.log. Leaving a `with` block kills the nodes.

    After an exit that the test has not ordered, the next command, stop or kill fails, or else the end of the test.
    For another topology, override `raft`, `admin`, `launcher` and `node_file`.
    """

    def __init__(
        self, binary: str, folder: Path, environment: Mapping[str, str] | None = None, network: Network | None = None
    ) -> None:
        self.binary, self.folder, self.environment, self.network = binary, folder, environment, network
        # A Unix socket reaches a node in any network namespace, even if its cable is cut.
        self.uses_admin_sockets = network is not None
        self.admin_headers: dict[str, str] = {}
        self.settings: dict[int, dict[str, object]] = {}
        self.installed: dict[int, str] = {}
        self.raft_ports: dict[int, int] = {}
        self.admin_ports: dict[int, int] = {}
        self.binaries: dict[int, str] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        self.exits: dict[int, ExitWatch] = {}
        final_checks.append(self.check_exits)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill(*self.processes)

    @property
    def nodes(self) -> list[int]:
        return list(self.admin_ports)

    def raft(self, node: int) -> str:
        return f"{self.network.address(node)}:8101" if self.network else f"127.0.0.1:{self.raft_ports[node]}"

    def admin(self, node: int) -> str:
        return f"unix:{self.folder}/gw{node}.sock" if self.uses_admin_sockets else f"127.0.0.1:{self.admin_ports[node]}"

    def launcher(self, node: int) -> list[str]:
        return launcher(f"gw{node}" if self.network else None)

    def node_file(self, node: int) -> dict[str, Any]:
        provider = {"provider": "netlink", "interface": "eth0"} if self.network else {"provider": "loopback"}
        defaults = {
            "cluster": "test",
            "node": {"id": node, "name": f"gw{node}"},
            "dataDirectory": f"data{node}",
            "admin": self.admin(node),
            "adminToken": TOKEN_FILE if self.admin_headers else None,
            "peers": [{"id": n, "name": f"gw{n}", "raft": self.raft(n), "admin": self.admin(n)} for n in self.nodes],
            "virtualAddress": provider,
            "gatewayFile": "gateway.json5",
        }
        return {key: value for key, value in (defaults | self.settings[node]).items() if value is not None}

    def require_admin_token(self) -> str:
        """Returns a new admin token, which commands and `get` then send. Call this before `configure`."""
        token = secrets.token_hex(32)
        (self.folder / TOKEN_FILE).touch(0o600)
        (self.folder / TOKEN_FILE).write_text(token)
        self.admin_headers = {"Authorization": f"Bearer {token}"}
        return token

    def configure(self, listen: Sequence[Mapping[str, str] | None], *, tls: bool = False, **settings: object) -> None:
        """Writes a node file for each item of `listen`. A setting replaces the default; None omits the key."""
        for node, addresses in enumerate(listen, 1):
            self.raft_ports[node], self.admin_ports[node] = free_ports(2)
            certificate = {"authority": "ca.crt", "certificate": f"node-{node}.crt", "key": f"node-{node}.key"}
            self.settings[node] = {"listen": addresses, "nodeCertificate": certificate if tls else None, **settings}
        for node in self.nodes:
            self.write(f"gw{node}.json5", self.node_file(node))
        if tls:
            self.check_output("certificates", "init", "--directory", ".", via=[])
            self.check_output("certificates", "issue", "gw1.json5", "--directory", ".", via=[])

    def fetch_certificate(self, node: int, steps: str) -> str:
        """Runs the `gwnode join` from the output of `members add` on the node's machine, and returns its output."""
        join = re.search(r"gwnode (join \S+ \S+) --config", steps)
        if join is None:
            raise CheckError(f"`members add` prints no `gwnode join`: {steps}")
        node_file = str(self.folder / f"gw{node}.json5")
        return run(*self.launcher(node), self.binary, *join[1].split(), "--config", node_file).stdout

    def write(self, name: str, document: Mapping[str, object]) -> None:
        (self.folder / name).write_text(json.dumps(document))

    def install(self, node: int, script: str | None = None, *, program: str | None = None) -> None:
        """Gives the node its own copy of a binary, or a script. Like a package manager, this replaces the file."""
        new = self.folder / f"gw{node}/gwnode.new"
        new.parent.mkdir(exist_ok=True)
        if script is None:
            shutil.copy(program or self.binary, new)
        else:
            new.write_text(script)
        new.chmod(0o755)
        self.installed[node] = str(new.rename(new.with_suffix("")))

    def command(self, node: int) -> list[str]:
        return [*self.launcher(node), self.binaries[node], "run", "--config", str(self.folder / f"gw{node}.json5")]

    def start(self, *nodes: int, binary: str | None = None) -> None:
        for node in nodes:
            self.binaries[node] = binary or self.installed.get(node, self.binary)
            log = self.folder / f"gw{node}.log"
            watch = self.exits.setdefault(node, ExitWatch(log))
            self.processes[node] = spawn(self.command(node), log, self.environment)
            watch.add(self.processes[node])

    def stop(self, *nodes: int) -> None:
        stop(*(self.processes.pop(node) for node in nodes))
        self.check_exits()

    def kill(self, *nodes: int) -> None:
        for node in nodes:
            self.processes[node].kill()
            self.processes.pop(node).wait()
        self.check_exits()

    def check_exits(self) -> None:
        for watch in self.exits.values():
            watch.check()

    def restart(self, node: int, binary: str | None = None) -> None:
        self.stop(node)
        self.start(node, binary=binary)

    def execute(
        self, *arguments: str, via: Iterable[int] | None = None, binary: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        """Runs a command of gwnode. `via` selects the nodes for --admin, by default all."""
        self.check_exits()
        admin = ",".join(map(self.admin, self.nodes if via is None else via))
        token = ["--token-file", TOKEN_FILE] if self.admin_headers else []
        return subprocess.run(
            [binary or self.binary, *arguments, *(["--admin", admin, *token] if admin else [])],
            cwd=self.folder,
            env=self.environment,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )

    def run(self, *arguments: str, via: Iterable[int] | None = None, binary: str | None = None) -> tuple[int, str]:
        """Returns a command's exit code, and its output or else its error message."""
        result = self.execute(*arguments, via=via, binary=binary)
        return result.returncode, result.stdout.strip() or result.stderr.strip()

    def check_output(self, *arguments: str, via: Iterable[int] | None = None, binary: str | None = None) -> str:
        result = self.execute(*arguments, via=via, binary=binary)
        if result.returncode != 0:
            raise CheckError(f"`{' '.join(arguments)}` exits with {result.returncode}: {result.stdout}{result.stderr}")
        return result.stdout.strip() or result.stderr.strip()

    def get(self, node: int, path: str) -> bytes:
        """Returns the body of a response from the node's admin API. Raises OSError unless its status is 200."""
        host = "localhost" if self.uses_admin_sockets else self.admin(node)
        with contextlib.closing(http.client.HTTPConnection(host, timeout=TIMEOUT)) as connection:
            if self.uses_admin_sockets:
                connection.sock = socket.socket(socket.AF_UNIX)
                connection.sock.settimeout(TIMEOUT)
                connection.sock.connect(self.admin(node).removeprefix("unix:"))
            connection.request("GET", path, headers={"Connection": "close", **self.admin_headers})
            with connection.getresponse() as response:
                if response.status != 200:
                    raise OSError(f"gw{node} responds to GET {path} with {response.status}: {response.read()!r}")
                return response.read()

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
        self.wait_out_switch_to_tls()

    def wait_out_switch_to_tls(self) -> None:
        """A new cluster on a network reopens all its connections once its nodes have met."""
        # A glob would follow every link in the folder, and some tests link to a mount that hangs.
        markers = [entry / "tls/new-cluster" for entry in self.folder.iterdir() if entry.name.startswith("data")]
        wait_for("TLS between the nodes", lambda: not any(marker.exists() for marker in markers))

    def wait_out_missing_voters_lease(self) -> None:
        """The lease is long while a voter is missing, and for a moment after its return."""

        def has_ended() -> bool:
            return self.status(1).get("longLease", {}).get("reason") not in ("bare-majority", "expiring")

        wait_for("the end of a missing voter's long lease", has_ended)

    def wait_for_status(self, *codes: int, timeout: float = TIMEOUT) -> None:
        """Waits until `gwnode status` exits with one of `codes`. It exits with 0 if the cluster is healthy."""
        try:
            wait_for(f"a status with an exit code in {codes}", lambda: self.run("status")[0] in codes, timeout)
        except WaitError as error:
            error.add_note(f"{self.run('status')[1]}\n{self.log_tails()}")
            raise

    def logs(self) -> dict[str, list[str]]:
        """Returns the lines of every log in the folder, by file name."""
        return {path.name: path.read_text(errors="replace").splitlines() for path in sorted(self.folder.glob("*.log"))}

    def log_tails(self, count: int = 8) -> str:
        return "\n".join(f"{name}: {line}" for name, lines in self.logs().items() for line in lines[-count:])
