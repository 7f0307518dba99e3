"""Virtual addresses for other programs, listeners on chosen addresses, and many addresses, on machines of their own.

The times are printed, not checked.
"""

import argparse
import contextlib
import http.client
import json
import os
import socket
import statistics
import sys
import tempfile
import time
from pathlib import Path

from lab.checks import check, skip
from lab.cluster import Cluster
from lab.network import CLIENT, VIP, Network, addresses_of, enter_namespaces, launcher, on
from lab.process import ending_descendants, spawn, stop
from lab.waiting import wait_for

INNER, OUTER = VIP, "10.78.0.101"
CHECK_MILLISECONDS, FALL = 100, 2
QUERY = b"\0\1\1\0\0\1\0\0\0\0\0\0\3who\4test\0\0\1\0\1"
BACKENDS = """
import http.server, socketserver, sys, threading
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(str(self.server.server_address[1]).encode())
for port in sys.argv[2:]:
    server = socketserver.TCPServer((sys.argv[1], int(port)), Handler)
    threading.Thread(target=server.serve_forever, args=[60]).start()
"""


@contextlib.contextmanager
def running(options, network, count, gateway, **settings):
    with tempfile.TemporaryDirectory() as name, Cluster(options.binary, Path(name), network=network) as cluster:
        cluster.write("gateway.json5", gateway)
        cluster.configure([None] * count, timing=options.timing, **settings)
        with ending_descendants():
            try:
                cluster.start(*cluster.nodes)
                cluster.wait_until_connected()
                yield cluster
            except AssertionError as error:
                error.add_note(f"{cluster.log_tails()}\n{cluster.run('status')[1]}")
                raise
    for node in cluster.nodes:
        network.replace(node)
    on(None, "ip neighbour flush all")


def holder(cluster, address):
    return next((node for node in cluster.nodes if address in addresses_of(f"gw{node}")), None)


def report(what, seconds):
    print(f"ok: {what}: median {statistics.median(seconds) * 1000:.0f} ms, at most {max(seconds) * 1000:.0f} ms")


class NameServers:
    """A dnsmasq on each machine, which answers with the machine's own address."""

    def __init__(self, cluster):
        self.cluster, self.processes = cluster, {}

    def start(self, *nodes):
        for node in nodes:
            command = ["dnsmasq", "-d", "-C", "/dev/null", "-R", "-h", f"--address=/test/{Network.address(node)}"]
            self.processes[node] = spawn([*launcher(f"gw{node}"), *command], self.cluster.folder / "dnsmasq.out")

    def stop(self, *nodes):
        stop(*map(self.processes.pop, nodes))

    def wait_until_ready(self):
        def is_ready():
            (address,) = self.cluster.status(1)["virtualAddresses"]
            return len(address.get("readyNodes", [])) == len(self.processes) and resolve()

        wait_for("the needs to be met", is_ready)


def resolve():
    """Returns the node that answers a query to the virtual address."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client, contextlib.suppress(OSError):
        client.settimeout(0.01)
        client.connect((VIP, 53))
        client.send(QUERY)
        return client.recv(512)[-1]
    return None


def dns_gateway(**rule):
    health = {"interval": f"{CHECK_MILLISECONDS}ms", "timeout": "2s", "fall": FALL}
    return {
        "virtualAddresses": [{"address": f"{VIP}/24", "needs": ["dns"], **rule}],
        "upstreams": [{"name": "dns", "backends": ["127.0.0.1:53"], "health": health}],
    }


def check_needs(options, network, count, **keys):
    with running(options, network, count, dns_gateway() | keys) as cluster:
        servers, gaps = NameServers(cluster), []
        servers.start(*cluster.nodes)
        for _ in range(options.times):
            servers.wait_until_ready()
            node, start = wait_for("an answer", resolve), time.monotonic()
            servers.stop(node)
            wait_for("an answer from another node", resolve, interval=0.002)
            gaps.append(time.monotonic() - start)
            servers.start(node)
        report(f"{count} nodes, with a detection time of {CHECK_MILLISECONDS * FALL} ms, answer again", gaps)
        servers.wait_until_ready()
        last = wait_for("an answer", resolve)
        servers.stop(*(node for node in cluster.nodes if node != last))
        servers.wait_until_ready()
        servers.stop(last)
        wait_for("an outage", lambda: "no other node can take over" in cluster.run("status", "--format", "json")[1])
        holders = {holder(cluster, VIP) for _ in range(10 * options.times) if cluster.run("status")[0] != 0}
        check("without any server, the address stays and `status` fails", holds=holders == {last})
        servers.start(other := last % count + 1)
        wait_for("an answer from the first server that returns", lambda: resolve() == other)
        warning = cluster.execute("node", "drain", f"gw{other}").stderr
        check("draining the only ready node gets a warning", holds="no other node meets the needs" in warning)


def check_preference_and_hook(options, network):
    with tempfile.TemporaryDirectory() as name:
        hook, calls = Path(name, "hook"), Path(name, "calls")
        hook.write_text(f'#!/bin/sh\necho "$(ip netns identify) $*" >> {calls}\n')
        hook.chmod(0o755)

        def is_served_by(node):
            last = dict(line.split(maxsplit=1) for line in calls.read_text().splitlines())
            return resolve() == node and {name for name in last if last[name] == f"held {VIP}"} == {f"gw{node}"}

        with running(options, network, 3, dns_gateway(prefer="gw3"), addressHook={"path": str(hook)}) as cluster:
            servers = NameServers(cluster)
            servers.start(*cluster.nodes)
            wait_for("the preferred node", lambda: is_served_by(3), ignoring=(OSError,))
            servers.stop(3)
            wait_for("another node", lambda: is_served_by(1) or is_served_by(2))
            servers.start(3)
            wait_for("the preferred node again", lambda: is_served_by(3))
            before = calls.read_text()
            cluster.check_output("upgrade", via=[3])
            servers.stop(3)
            wait_for("another node after a reload", lambda: is_served_by(1) or is_served_by(2))
            check("a reload repeats no call", holds="gw3 held" not in calls.read_text().removeprefix(before))
            print("ok: the address returns to its preferred node, and the hook follows it")


def ask(address, port, timeout=2):
    with contextlib.closing(http.client.HTTPConnection(address, port, timeout=timeout)) as connection:
        try:
            connection.request("GET", "/")
            return connection.getresponse().read().decode()
        except (OSError, http.client.HTTPException):
            return None


def check_listener_addresses(options, network):
    """As in OpenStack, the backends use the listeners' ports on the nodes' own addresses."""
    ports, public, data = range(5000, 5026), range(5000, 5013), range(6000, 6003)
    own = [Network.address(node) for node in (1, 2, 3)]
    inner = [{"name": f"in{port}", "port": port, "addresses": [INNER], "forwardTo": f"api{port}"} for port in ports]
    gateway = {
        "virtualAddresses": [INNER, OUTER],
        "listeners": [
            *inner,
            *({"name": f"out{port}", "port": port, "addresses": [OUTER]} for port in public),
            {"name": "data", "port": f"{data[0]}-{data[-1]}", "addresses": [INNER], "forwardTo": own[0]},
        ],
        "upstreams": [
            {"name": f"api{port}", "backends": [f"{a}:{port}" for a in own], "health": {"timeout": "5s"}}
            for port in ports
        ],
        "routes": [{"path": "/", "listeners": [f"out{port}"], "upstream": f"api{port}"} for port in public],
    }

    def is_served():
        pairs = [*((INNER, port) for port in (*ports, *data)), *((OUTER, port) for port in public)]
        return all(ask(address, port) == str(port) for address, port in pairs)

    with running(options, network, 3, gateway) as cluster:
        for node, address in enumerate(own, 1):
            command = [sys.executable, "-c", BACKENDS, address, *map(str, (*ports, *data))]
            spawn([*launcher(f"gw{node}"), *command], cluster.folder / "backends.out")
        for moment in ("at first", "after a transfer", "after a reload", "after a failover"):
            leader = cluster.wait_for_leader()
            if moment != "at first":
                wait_for("a healthy cluster", lambda: cluster.run("status")[0] == 0)
            if moment == "after a transfer":
                cluster.check_output("leader", "transfer")
            elif moment == "after a failover":
                cluster.kill(leader)
            elif moment == "after a reload":
                cluster.check_output("upgrade", via=[leader])
            wait_for(f"all 40 listeners {moment}", is_served)
            leaks = [port for port in (*ports, *data) if port not in public and ask(OUTER, port)]
            check(f"{moment}, no inner listener is served on the outer address", holds=not leaks)


def check_many_addresses(options, network):
    addresses = [f"10.79.{number // 128}.{number % 128 + 1}" for number in range(256)]
    gateway = {
        "virtualAddresses": addresses,
        "listeners": [{"name": "web", "port": 80}],
        "routes": [{"path": "/", "respond": {"body": "up"}}],
    }
    on(None, f"ip route add 10.79.0.0/16 dev switch0 src {CLIENT}")
    with running(options, network, 3, gateway) as cluster:
        gaps = []
        for number in range(options.times):
            wait_for("a healthy cluster", lambda: cluster.run("status")[0] == 0)
            wait_for("all addresses", lambda: all(ask(address, 80) == "up" for address in addresses))
            leader, probe = cluster.wait_for_leader(), addresses[-(number % 2)]
            start = time.monotonic()
            cluster.kill(leader)
            wait_for(
                "a response", lambda probe=probe: ask(probe, 80, timeout=0.005 if options.times > 1 else 1), interval=0
            )
            gaps.append(time.monotonic() - start)
            wait_for("all addresses", lambda: all(ask(address, 80) == "up" for address in addresses))
            cluster.start(leader)
        report("with 256 addresses, the first or last one is served after a killed gateway", gaps)
        check(
            "`status` lists them",
            holds=len(json.loads(cluster.run("status", "--format", "json")[1])["virtualAddresses"]) == 256,
        )


def main():
    checks = {
        "three": lambda *arguments: check_needs(*arguments, 3),
        "two": lambda *arguments: check_needs(*arguments, 2, withoutQuorum="hold"),
        "prefer": check_preference_and_hook,
        "listeners": check_listener_addresses,
        "many": check_many_addresses,
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=lambda text: str(Path(text).resolve()))
    parser.add_argument("--times", type=int, default=1, help="how often each failover is repeated")
    parser.add_argument("--timing", default="cautious")
    parser.add_argument("--only", choices=checks, action="append")
    options = parser.parse_args()
    if os.geteuid() != 0:
        return skip("addresses", "needs root")
    enter_namespaces(or_skip="addresses")
    network = Network(3)
    for name in options.only or checks:
        checks[name](options, network)
    return None


if __name__ == "__main__":
    main()
