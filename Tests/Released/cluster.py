"""Three nodes on loopback, each of which runs any version of the program."""

import json
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "Shared"))
from harness import free_ports


class Failed(Exception):  # noqa: N818 - reads as what it says
    """Something is not as it was promised."""


class Cluster:
    def __init__(self, directory: str, timing: str = "lan") -> None:
        self.directory = directory
        self.programs: dict[int, str] = {}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        ports = free_ports(10)
        self.port, self.admin_ports, self.own_ports = ports[0], ports[1:4], ports[7:]
        peers = ", ".join(
            f'{{ id: {i + 1}, name: "gw{i + 1}", raft: "127.0.0.1:{ports[4 + i]}", admin: "127.0.0.1:{ports[1 + i]}" }}'
            for i in range(3)
        )
        for i in range(3):
            with Path(f"{directory}/gw{i + 1}.json5").open("w") as file:
                file.write(
                    f'{{ cluster: "released", node: {{ id: {i + 1}, name: "gw{i + 1}" }}, dataDirectory: "data{i + 1}",'
                    f' listen: {{ web: "127.0.0.1:{ports[7 + i]}" }}, admin: "127.0.0.1:{ports[1 + i]}",'
                    f' peers: [{peers}], virtualAddress: {{ provider: "loopback" }}, gatewayFile: "gateway.json5",'
                    f' timing: "{timing}" }}'
                )
        self.write_gateway_file("gateway.json5", routes=0)

    def write_gateway_file(self, name: str, routes: int) -> None:
        more = "".join(f'{{ path: "/{number}", upstream: "app" }}, ' for number in range(routes))
        with Path(f"{self.directory}/{name}").open("w") as file:
            file.write(
                f'{{ listeners: [{{ name: "web", port: {self.port} }}],'
                f' routes: [{more}{{ path: "/", upstream: "app" }}], upstreams: [{{ name: "app",'
                f' backends: [{{ address: "127.0.0.1:{self.port}" }}], health: {{ type: "none" }} }}] }}'
            )

    def start(self, node: int, program: str) -> None:
        with Path(f"{self.directory}/gw{node}.log").open("a") as log:
            self.processes[node] = subprocess.Popen(
                [program, "run", "--config", f"gw{node}.json5"], cwd=self.directory, stdout=log, stderr=log
            )
        self.programs[node] = program

    def stop(self, node: int) -> None:
        process = self.processes.pop(node)
        process.terminate()
        process.wait(30)

    def run(self, program: str, *arguments: str, node: int | None = None) -> tuple[int, str]:
        ports = self.admin_ports if node is None else [self.admin_ports[node - 1]]
        admin = ",".join(f"127.0.0.1:{port}" for port in ports)
        done = subprocess.run(
            [program, *arguments, "--admin", admin],
            cwd=self.directory,
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
        return done.returncode, done.stdout.strip() or done.stderr.strip()

    def ask(self, program: str, *arguments: str) -> str:
        status, output = self.run(program, *arguments)
        if status:
            raise Failed(f"{' '.join(arguments)} exits with {status}: {output}")
        return output

    def status(self, node: int) -> dict[str, object]:
        _, text = self.run(self.programs[node], "status", "--stale", "--format", "json", node=node)
        try:
            document: dict[str, object] = json.loads(text)
        except ValueError:
            return {}
        return document

    def level(self) -> object:
        return self.status(2).get("featureLevel")

    def wait_until_whole(self) -> None:
        """Every node sees the two others and a leader, and has a configuration."""

        def is_whole() -> bool:
            for node in (1, 2, 3):
                status = self.status(node)
                nodes = status.get("nodes")
                alive = isinstance(nodes, list) and all(one["alive"] for one in nodes)
                if not alive or not status.get("leader") or not status.get("revision"):
                    return False
            return True

        self.wait("three nodes that see each other", is_whole)

    def wait_until_equal(self) -> None:
        """The states of all nodes have one checksum, whichever program wrote them."""

        def are_equal() -> bool:
            return len({self.checksum(node) for node in (1, 2, 3)}) == 1

        self.wait("equal states on all nodes", are_equal)

    def checksum(self, node: int) -> str:
        path = f"{self.directory}/state{node}.snapshot"
        Path(path).unlink(missing_ok=True)
        self.run(self.programs[node], "snapshot", "save", path, node=node)
        try:
            with Path(path).open("rb") as file:
                lines = file.read(4096).split(b"\n")
        except OSError:
            return f"none of gw{node}"
        return next((line.decode() for line in lines if line.startswith(b"state-checksum")), f"none of gw{node}")

    def wait(self, what: str, condition: Callable[[], bool], seconds: float = 30) -> None:
        deadline = time.monotonic() + seconds
        while not condition():
            if time.monotonic() > deadline:
                raise Failed(f"not within {seconds:.0f} s: {what}")
            time.sleep(0.1)

    def logs(self) -> list[str]:
        lines: list[str] = []
        for node in (1, 2, 3):
            with Path(f"{self.directory}/gw{node}.log").open(errors="replace") as file:
                lines += [f"gw{node}: {line.rstrip()}" for line in file]
        return lines

    def ends_of_logs(self) -> str:
        return "\n".join(
            line for node in (1, 2, 3) for line in [x for x in self.logs() if x.startswith(f"gw{node}:")][-8:]
        )

    def end(self) -> None:
        for process in self.processes.values():
            process.kill()
            process.wait()
