"""Nodes in subnets of their own behind a router. The test's own network namespace is the clients' machine.

Node N is 10.0.N.11 and 2001:db8:N::11 in the namespace gwN, as in cluster-configs/routed.
"""

import json
import os
import signal

from daemons import EXAMPLE, prepare_frr, start_daemon
from lab.cluster import Cluster
from lab.network import add_cable, add_machine, addresses_of, bring_up, launcher, on, pids
from lab.process import send_signal
from lab.waiting import wait_for

ADDRESSES = ["192.0.2.10", "2001:db8:ffff::10"]
CLIENT = "10.0.0.11"
PORT = 80
SYSCTLS = ["net.ipv6.conf.default.accept_dad=0", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0"]
GATEWAY = {
    "virtualAddresses": ADDRESSES,
    "listeners": [{"name": "web", "port": PORT}],
    "routes": [{"path": "/", "respond": {"status": 200, "body": "ok"}}],
}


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
            raise RuntimeError("the lab changes networks and mounts; call enter_namespaces first")
        add_machine("router", *SYSCTLS)
        on("router", "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
        on("router", "sysctl -qw net.ipv4.fib_multipath_hash_policy=1 net.ipv6.fib_multipath_hash_policy=1")
        self.connect(None, 0)
        for node in self.nodes:
            add_machine(f"gw{node}", *SYSCTLS)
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
        self.check_exits()

    @property
    def nodes(self):
        return list(range(1, self.count + 1))

    @staticmethod
    def connect(machine, subnet):
        add_cable(machine, "eth0", "router", f"port{subnet}")
        for where, link, host in (("router", f"port{subnet}", 1), (machine, "eth0", 11)):
            bring_up(where, link, f"10.0.{subnet}.{host}/24", f"2001:db8:{subnet}::{host}/64")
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
        self.voters = voters
        self.require_admin_token()
        defaults = {"virtualAddress": {"provider": "routed", "requireBGP": bool(self.daemon)}, "workers": 1}
        self.configure([None] * self.count, **(defaults | settings))

    def node_file(self, node):
        file = super().node_file(node)
        peers = [peer for peer in file["peers"] if peer["id"] <= self.voters or peer["id"] == node]
        return file | {"peers": peers, "join": node > self.voters}

    def raft(self, node):
        return f"10.0.{node}.11:8101"

    def admin(self, node):
        return f"10.0.{node}.11:8091"

    def launcher(self, node):
        return launcher(f"gw{node}")

    def execute(self, *arguments, via=None, binary=None):
        return super().execute(*arguments, via=self.processes if via is None else via, binary=binary)

    @staticmethod
    def signal(machine, number):
        send_signal(number, pids(machine))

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
        return [node for node in self.nodes if address in addresses_of(f"gw{node}", "lo")]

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
