"""Nodes in subnets of their own behind a router. The test's own network namespace is the clients' machine.

Node N is 10.0.N.11 and 2001:db8:N::11 in the namespace gwN, as in cluster-configs/routed. Use Tests/System/Routers/run.
"""

import contextlib
import json
import os
import signal
import subprocess
import urllib.request

from cluster import Cluster
from daemons import EXAMPLE, prepare_frr, start_daemon
from process import TIMEOUT, spawn, wait_for

ADDRESSES = ["192.0.2.10", "2001:db8:ffff::10"]
CLIENT = "10.0.0.11"
PORT = 80
TOKEN = "0123456789abcdef" * 4
GATEWAY = {
    "virtualAddresses": ADDRESSES,
    "listeners": [{"name": "web", "port": PORT}],
    "routes": [{"path": "/", "respond": {"status": 200, "body": "ok"}}],
}


def on(machine, command, text=None):
    """Runs a command on a machine, or on the clients' if that is None, and returns its output."""
    inside = ["ip", "netns", "exec", machine] if machine else []
    return subprocess.run([*inside, *command.split()], input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def next_hop(node, address):
    return f"2001:db8:{node}::11" if ":" in address else f"10.0.{node}.11"


class Lab(Cluster):
    """`daemon` is "bird" or "frr" for the nodes and the router, or None if the test calls `route` itself.

    With "bird+frr", the nodes run BIRD and the router runs FRR.
    """

    def __init__(self, binary, folder, nodes=3, daemon=None):
        super().__init__(binary, folder)
        self.count, self.daemon, self.daemons = nodes, daemon, {}
        if os.getpid() != 1:
            raise RuntimeError("the lab changes networks and mounts; start it with Tests/System/Routers/run")
        on(None, "mount -t tmpfs tmpfs /run")
        on(None, "ip link set lo up")
        self.add_machine("router")
        on("router", "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
        on("router", "sysctl -qw net.ipv4.fib_multipath_hash_policy=1 net.ipv6.fib_multipath_hash_policy=1")
        self.connect(None, 0)
        for node in self.nodes:
            self.add_machine(f"gw{node}")
            self.connect(f"gw{node}", node)
        if daemon:
            if "frr" in daemon:
                prepare_frr(folder)
            name = daemon.split("+")[-1]
            text = (EXAMPLE / f"router-{name}.conf").read_text()
            self.daemons[0] = start_daemon(name, "router", text, folder / "router")
            for node in self.nodes:
                self.start_daemon(node)

    def __exit__(self, kind, error, _):
        if error:
            error.add_note(self.log_tails(15))
        on(None, "ip link delete eth0")
        for machine in ["router", *(f"gw{node}" for node in self.nodes)]:
            self.signal(machine, signal.SIGKILL)
            on(None, f"ip netns delete {machine}")
        for process in [*self.processes.values(), *(each for group in self.daemons.values() for each in group)]:
            process.wait()

    @property
    def nodes(self):
        return list(range(1, self.count + 1))

    @staticmethod
    def add_machine(name):
        on(None, f"ip netns add {name}")
        on(name, "sysctl -qw net.ipv6.conf.default.accept_dad=0 net.ipv4.conf.all.rp_filter=0")
        on(name, "sysctl -qw net.ipv4.conf.default.rp_filter=0")
        on(name, "ip link set lo up")

    @staticmethod
    def connect(machine, subnet):
        on(machine, f"ip link add eth0 type veth peer name port{subnet} netns router")
        for where, link, host in (("router", f"port{subnet}", 1), (machine, "eth0", 11)):
            commands = f"address add 10.0.{subnet}.{host}/24 dev {link}\nlink set {link} up\n"
            on(where, "ip -batch -", f"{commands}address add 2001:db8:{subnet}::{host}/64 dev {link} nodad\n")
        on(machine, "ip -batch -", f"route add default via 10.0.{subnet}.1\nroute add ::/0 via 2001:db8:{subnet}::1\n")

    def start_daemon(self, node):
        name = self.daemon.split("+")[0]
        text = (EXAMPLE / f"{name}.conf").read_text()
        text = text.replace("10.0.1.", f"10.0.{node}.").replace("2001:db8:1::", f"2001:db8:{node}::")
        self.daemons[node] = start_daemon(name, f"gw{node}", text, self.folder / f"{name}{node}")

    def kill_daemon(self, node):
        for process in self.daemons.pop(node):
            process.kill()
            process.wait()

    def write_files(self, gateway=GATEWAY, voters=3, **settings):
        """Writes the gateway file and the node files. Nodes beyond `voters` wait for `gwnode members add`."""
        self.write("gateway.json5", gateway)
        (self.folder / "admin.token").touch(0o600)
        (self.folder / "admin.token").write_text(TOKEN)
        peers = [{"id": n, "name": f"gw{n}", "raft": f"10.0.{n}.11:8101", "admin": self.admin(n)} for n in self.nodes]
        for node in self.nodes:
            defaults = {
                "cluster": "routed",
                "node": {"id": node, "name": f"gw{node}"},
                "dataDirectory": f"data{node}",
                "admin": self.admin(node),
                "adminToken": "admin.token",
                "peers": [peer for peer in peers if peer["id"] <= voters or peer["id"] == node],
                "join": node > voters,
                "virtualAddress": {"provider": "routed", "requireBGP": bool(self.daemon)},
                "gatewayFile": "gateway.json5",
                "workers": 1,
            }
            self.write(f"gw{node}.json5", defaults | settings)

    @staticmethod
    def admin(node):
        return f"10.0.{node}.11:8091"

    def start(self, *nodes, binary=None):
        for node in nodes:
            self.binaries[node] = binary or self.binary
            command = [self.binaries[node], "run", "--config", str(self.folder / f"gw{node}.json5")]
            self.processes[node] = spawn(["ip", "netns", "exec", f"gw{node}", *command], self.folder / f"gw{node}.log")

    def run(self, *arguments, via=None, binary=None):
        admin = ",".join(map(self.admin, self.processes if via is None else via))
        command = [
            binary or self.binary,
            *arguments,
            *(["--admin", admin, "--token-file", "admin.token"] if admin else []),
        ]
        result = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        return result.returncode, result.stdout.strip() or result.stderr.strip()

    def get(self, node, path):
        request = urllib.request.Request(f"http://{self.admin(node)}{path}", None, {"Authorization": f"Bearer {TOKEN}"})
        with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
            return response.read()

    @staticmethod
    def pids(machine):
        return [int(pid) for pid in on(None, f"ip netns pids {machine}").split()]

    def signal(self, machine, number):
        for pid in self.pids(machine):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    @staticmethod
    def cut(node):
        """Silences a machine while its link keeps the carrier, as behind a switch. Only BFD tells the router."""
        hook = "type filter hook {} priority -1000; policy drop;"
        chains = f"chain in {{ {hook.format('prerouting')} }}\nchain out {{ {hook.format('postrouting')} }}"
        on(f"gw{node}", "nft -f -", f"table inet cut {{\n{chains}\n}}\n")

    @staticmethod
    def mend(node):
        on(f"gw{node}", "nft delete table inet cut")

    def announcers(self, address):
        """Returns the nodes that have the address on lo."""
        return [node for node in self.nodes if f" {address}/" in on(None, f"ip -netns gw{node} address show dev lo")]

    def routes(self, address):
        """Returns the nodes to which the router sends the address."""
        routes = json.loads(on("router", f"ip -json -{6 if ':' in address else 4} route show {address}"))
        links = {hop["dev"] for route in routes for hop in route.get("nexthops", [route])}
        return [node for node in self.nodes if f"port{node}" in links]

    @staticmethod
    def route(node):
        """Does the routing daemons' work in a lab without them."""
        on("router", "ip -batch -", "".join(f"route replace {a} via {next_hop(node, a)}\n" for a in ADDRESSES))

    def wait_for_sessions(self):
        """Waits until the router has a BGP connection of each family with every node."""
        wanted = 2 * self.count
        wait_for("BGP sessions", lambda: on("router", "ss -Htn state established").count(":179 ") == wanted)
