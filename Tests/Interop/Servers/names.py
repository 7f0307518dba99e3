"""Compares the addresses that gwnode finds with those of `getent ahosts`, and takes backends from Consul.

It replaces files in /etc and the host name, so it needs its own mount, UTS and network namespaces.
"""

import contextlib
import http.server
import json
import os
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from lab.checks import CheckError, check
from lab.cluster import Cluster
from lab.knot import Knot
from lab.ports import free_ports
from lab.process import serving
from lab.waiting import wait_for

ROOT = """
@ NS ns1
app A 127.1.0.1
top A 127.1.0.2
app.a.test. A 127.1.1.1
app.b.test. A 127.1.2.1
only.b.test. A 127.1.2.2
only.a.test. TXT "no address"
six.a.test. AAAA fd00::6
six.b.test. A 127.1.2.3
dual.test. A 127.1.3.1
dual.test. A 127.1.3.2
dual.test. AAAA fd00::1
alias.test. CNAME dual.test.
db.shop. A 127.1.4.1
db.shop.a.test. A 127.1.4.2
web.shop.b.test. A 127.1.4.3
*.wild.test. A 127.1.5.1
""" + "".join(f"many.test. A 127.1.6.{number}\n" for number in range(1, 101))
NAMES = [
    *("app", "top", "only", "six", "unknown", "app.", "db.shop", "db.shop.", "web.shop", "web.shop."),
    *("dual.test", "DUAL.test.", "alias.test", "many.test", "localhost", "pinned", "pinned.test", "pinned.test."),
]
SERVER, REFUSING, SLOW, SILENT, CLOSED = (f"127.0.0.{number}" for number in range(51, 56))
SLOW_SECONDS = 3
USUAL_HOSTS = "127.0.0.1 localhost\n::1 localhost ip6-localhost\n"
PINNED_HOSTS = USUAL_HOSTS + "127.2.0.1 Pinned.test pinned # app\n127.2.0.2\tpinned.test dual.test\nfd00::2 pinned\n"


@dataclass
class Machine:
    resolver: str = ""
    servers: Sequence[str] = (SERVER,)
    hosts: str = USUAL_HOSTS
    sources: str = "files dns"
    name: str = "gateway"
    environment: dict[str, str] = field(default_factory=dict)
    names: Sequence[str] = tuple(NAMES)

    def install(self) -> None:
        Path("/etc/resolv.conf").write_text("".join(f"nameserver {one}\n" for one in self.servers) + self.resolver)
        Path("/etc/hosts").write_text(self.hosts)
        Path("/etc/nsswitch.conf").write_text(f"hosts: {self.sources}\n")
        socket.sethostname(self.name)

    def getent(self, name: str) -> set[str]:
        command = ["getent", "ahosts", name]
        result = subprocess.run(command, env=os.environ | self.environment, capture_output=True, text=True, check=False)
        return {line.split()[0] for line in result.stdout.splitlines()}


MACHINES = {
    "no search domains": Machine(),
    "search domains": Machine("search a.test b.test.\n"),
    "a pod": Machine("search a.test b.test\noptions ndots:5\n"),
    "a container": Machine("search a.test\noptions edns0 ndots:0\n"),
    "the last line wins": Machine("search a.test\ndomain b.test\noptions ndots:2 no-tld-query\n"),
    "many search domains": Machine("search c.test d.test e.test f.test g.test h.test i.test b.test\n"),
    "a wildcard": Machine("search wild.test\n"),
    "a failing search domain": Machine("search broken.test b.test\n"),
    "the domain of the host name": Machine(name="gateway.b.test"),
    "the environment": Machine("search a.test\n", environment={"LOCALDOMAIN": "b.test", "RES_OPTIONS": "ndots:3"}),
    "TCP and IPv4 only": Machine("search a.test b.test\noptions use-vc no-aaaa\n"),
    "a hosts file": Machine("search a.test\n", hosts=PINNED_HOSTS),
    "DNS before the hosts file": Machine(hosts=PINNED_HOSTS, sources="dns files"),
    "servers that refuse": Machine("search b.test\n", servers=(CLOSED, REFUSING, SERVER)),
    "a dead server": Machine("options timeout:1\n", servers=(SILENT, SERVER), names=("dual.test", "unknown")),
    "a slow server": Machine(servers=(SLOW,), names=("dual.test",)),
    "a server that is too slow": Machine("options timeout:1 attempts:1\n", servers=(SLOW,), names=("dual.test",)),
}


class SlowRelay(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        query, listener = self.request
        time.sleep(SLOW_SECONDS)
        with socket.socket(type=socket.SOCK_DGRAM) as relay, contextlib.suppress(OSError):
            relay.settimeout(SLOW_SECONDS)
            relay.sendto(query, (SERVER, 53))
            listener.sendto(relay.recv(4096), self.client_address)


@contextlib.contextmanager
def name_servers(folder: Path) -> Iterator[None]:
    for name in ("resolv.conf", "hosts", "nsswitch.conf"):
        (folder / name).write_text(Path("/etc", name).read_text())
        subprocess.run(["mount", "--bind", folder / name, Path("/etc", name)], check=True)
    servers = [
        Knot(folder / "root", SERVER, 53, {".": ROOT, "broken.test": None}),
        Knot(folder / "refusing", REFUSING, 53, {"other.test": "@ NS ns1.test."}),
    ]
    with contextlib.ExitStack() as stack:
        for server in servers:
            stack.callback(server.close)
            server.start()
        stack.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind((SILENT, 53))
        slow = stack.enter_context(socketserver.ThreadingUDPServer((SLOW, 53), SlowRelay))
        threading.Thread(target=slow.serve_forever, daemon=True).start()
        stack.callback(slow.shutdown)
        yield


@contextlib.contextmanager
def node(
    binary: str, folder: Path, backends: Sequence[object], environment: dict[str, str], **settings: object
) -> Iterator[tuple[Cluster, int]]:
    """Yields a node with one upstream for each backend, and the port that leads to the first."""
    folder.mkdir()
    (port,) = free_ports(1)
    with Cluster(binary, folder, os.environ | environment) as cluster:
        cluster.configure([{"web": f"127.0.0.1:{port}"}], workers=1, virtualAddress=None, **settings)
        upstreams = [{"name": f"u{index}", "backends": [backend]} for index, backend in enumerate(backends)]
        routes = [{"path": "/", "upstream": "u0"}]
        cluster.write(
            "gateway.json5", {"listeners": [{"name": "web", "port": port}], "routes": routes, "upstreams": upstreams}
        )
        cluster.start(1)
        yield cluster, port


def resolved(cluster: Cluster) -> dict[str, dict[str, Any]]:
    return {upstream["name"]: upstream["names"][0] for upstream in cluster.status(1).get("upstreams", [])}


def compare(binary: str, folder: Path, title: str, machine: Machine) -> None:
    """Nothing listens on the backends' port, so gwnode tries the addresses of both families."""
    machine.install()
    expected = {name: machine.getent(name) for name in machine.names}
    differences: list[str] = []

    def agrees() -> bool:
        reports = resolved(cluster)
        differences.clear()
        for index, (name, addresses) in enumerate(expected.items()):
            report = reports.get(f"u{index}", {})
            found = {address.rpartition(":")[0].strip("[]") for address in report.get("addresses", [])}
            if found != addresses or not (found or report.get("problem")):
                differences.append(f"{name}: getent has {sorted(addresses)}, gwnode has {report}")
        return not differences

    with node(binary, folder, [f"{name}:9" for name in machine.names], machine.environment) as (cluster, _):
        with contextlib.suppress(CheckError):
            wait_for("the addresses", agrees, 30)
        known = sum(map(bool, expected.values()))
        check("\n".join([f"{title}: {known} of {len(expected)} names exist", *differences]), holds=not differences)


class Instance(http.server.BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(self.connection.getsockname()[1]).encode())

    def log_message(self, *_: object, **__: object) -> None:
        """Keeps requests out of the output."""


class IPv6Server(http.server.ThreadingHTTPServer):
    address_family = socket.AF_INET6


def serve(server: http.server.HTTPServer) -> int:
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return int(server.server_address[1])


def ask(port: int) -> str:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=10) as response:
            return str(response.read().decode())
    except OSError:
        return ""


def reach_ipv6_only(binary: str, folder: Path) -> None:
    Machine().install()
    backend = serve(IPv6Server(("::1", 0), Instance))
    with node(binary, folder, [f"localhost:{backend}"], {}) as (cluster, port):
        wait_for("a response", lambda: ask(port))
        wait_for("IPv6 alone", lambda: resolved(cluster).get("u0", {}).get("addresses") == [f"[::1]:{backend}"])
        check("localhost reaches a backend that listens only on ::1", holds=ask(port) == str(backend))


def use_consul(binary: str, folder: Path, consul: str, count: int, name: str) -> None:
    Machine().install()
    instances = {serve(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Instance)) for _ in range(count)}
    api, dns, raft, serf = free_ports(4)
    ports = {"http": api, "dns": dns, "server": raft, "serf_lan": serf, "serf_wan": -1, "grpc": -1}
    services = [{"id": f"web{port}", "name": "web", "address": "127.0.0.1", "port": port} for port in instances]
    folder.mkdir()
    (folder / "consul.json").write_text(
        json.dumps({"ports": ports, "services": services, "disable_update_check": True})
    )
    with (
        serving([consul, "agent", "-dev", "-config-file", "consul.json"], api, folder),
        node(binary, folder / "node", [{"service": name}], {}, nameServers=[f"127.0.0.1:{dns}"]) as (_, port),
    ):
        wait_for("all instances", lambda: {ask(port) for _ in range(2 * count)} == set(map(str, instances)))
        counts = set()
        for _ in range(10):
            counts.add(len({ask(port) for _ in range(2 * count)} - {""}))
            time.sleep(1)
        check(f"Consul's {name} gives {count} stable backends", holds=counts == {count})


def main() -> int:
    binary, consul = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="gwnode-names-") as name:
        folder = Path(name)
        try:
            with name_servers(folder):
                for index, (title, machine) in enumerate(MACHINES.items()):
                    compare(binary, folder / f"machine{index}", title, machine)
                reach_ipv6_only(binary, folder / "ipv6")
                use_consul(binary, folder / "consul12", consul, 12, "_web._tcp.service.consul")
                use_consul(binary, folder / "consul60", consul, 60, "web.service.consul.")
        except CheckError as error:
            print(f"FAILED: {error}")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
