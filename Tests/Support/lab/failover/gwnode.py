"""gwnode on the machines."""

import json
import subprocess
from pathlib import Path
from typing import Any

from lab.certificates import make_certificate
from lab.cluster import Cluster
from lab.failover.side import BACKEND_PORTS, ECHO_PORT, HTTPS_PORT, TCP_PORT, TLS_PORT, Side
from lab.network import CLIENT, VIP, Network
from lab.waiting import wait_for


class Gwnode(Side):
    talk = "meta l4proto { tcp, udp } th dport 8101"
    transfer_ends = False
    backend_ports = BACKEND_PORTS[:1]
    # With it, the cluster also forwards TCP, and has what TLS connections and tunnels need in order to move.
    with_tunnels = False

    def __init__(self, lab: Network, directory: str, name: str, timing: str, binary: str) -> None:
        self.name, self.binary = name, binary
        folder = Path(directory, name)
        folder.mkdir()
        self.cluster = Cluster(binary, folder, network=lab)
        self.cluster.write("gateway.json5", self.gateway_file(lab, folder))
        self.cluster.configure([None] * len(lab.numbers), tls=self.with_tunnels, timing=timing, workers=1)
        super().__init__(lab, folder)
        self.settle()

    def gateway_file(self, lab: Network, folder: Path) -> dict[str, Any]:
        tls = {"certificates": [make_certificate(folder, "bench", "DNS:bench").files]}
        gateway: dict[str, Any] = {
            "virtualAddresses": [VIP],
            "listeners": [{"name": "web", "port": 8080}, {"name": "tls", "port": HTTPS_PORT, "tls": tls}],
            "routes": [{"path": "/", "upstream": "app"}],
            "upstreams": [{"name": "app", "backends": [{"address": f"{CLIENT}:{p}"} for p in self.backend_ports]}],
        }
        if len(lab.numbers) == 2:
            gateway["withoutQuorum"] = "hold"
        if self.with_tunnels:
            gateway["listeners"] += [
                {"name": "tcp", "port": TCP_PORT, "forwardTo": "echo"},
                {"name": "tcp-tls", "port": TLS_PORT, "forwardTo": "echo", "tls": tls},
            ]
            echo = {"name": "echo", "backends": [f"{CLIENT}:{ECHO_PORT}"], "sourceAddress": "virtual"}
            gateway["upstreams"].append(echo)
        return gateway

    def start(self, n: int) -> None:
        self.cluster.start(n)
        self.processes[n] = [self.cluster.processes[n]]

    def serving(self, n: int) -> list[int]:
        return [self.cluster.processes[n].pid]

    def terminate(self, n: int) -> None:
        self.cluster.processes[n].terminate()

    def transfer(self, n: int) -> None:
        command = [*self.cluster.launcher(n), self.binary, "leader", "transfer", "--admin", self.cluster.admin(n)]
        subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def is_healthy(self, n: int) -> bool:
        return self.cluster.run("status", via=[n])[0] == 0

    def settle(self) -> None:
        wait_for("a healthy cluster", lambda: all(map(self.is_healthy, self.lab.numbers)), 30, interval=0.01)
        self.cluster.wait_out_missing_voters_lease()

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.cluster.check_output("status", "--format", "json", via=[1])))

    def fences(self) -> list[str]:
        return sorted({node["fence"] for node in self.status()["nodes"]})

    def term(self) -> int:
        return int(self.status()["term"])
