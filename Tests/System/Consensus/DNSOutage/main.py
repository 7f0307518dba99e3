"""Takes DNS from a cluster whose peers and backend have host names. Argument: the binary."""

import contextlib
import http.client
import signal
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.network import CLIENT, VIP, Network, enter_namespaces, on, pids
from lab.process import send_signal, spawn
from lab.troubles import links
from lab.waiting import wait_for

PORT, BACKEND_PORT = 8080, 9000
GATEWAY = {
    "virtualAddresses": [VIP],
    "listeners": [{"name": "web", "port": PORT}],
    "routes": [{"path": "/", "upstream": "app"}],
    "upstreams": [{"name": "app", "backends": [f"app.test:{BACKEND_PORT}"]}],
}


class NamedCluster(Cluster):
    def raft(self, node):
        return f"gw{node}.test:8101"

    def hosts_file(self, node):
        return self.folder / f"data{node}/last-known-hosts"

    def has_saved_peers(self, node):
        return self.hosts_file(node).exists() and self.hosts_file(node).read_text().count(".test ") == 2

    def problems(self):
        return str(self.status(1).get("problems"))

    def reboot(self, *nodes):
        self.kill(*nodes)
        for node in nodes:
            send_signal(signal.SIGKILL, pids(f"gw{node}"))
            wait_for("the end of the guard", lambda node=node: not pids(f"gw{node}"))
            self.network.replace(node)
        self.start(*nodes)


def start_servers(folder, network):
    (folder / "resolv.conf").write_text(f"nameserver {CLIENT}\noptions timeout:1 attempts:1\n")
    on(None, f"mount --bind {folder}/resolv.conf /etc/resolv.conf")
    hosts = {"app": CLIENT} | {f"gw{node}": network.address(node) for node in network.numbers}
    records = [f"--host-record={name}.test,{address}" for name, address in hosts.items()]
    options = ["--no-daemon", "--conf-file=", "--no-resolv", "--no-hosts", "--local=/test/"]
    spawn(["dnsmasq", *options, *records], folder / "dnsmasq.out")
    wait_for("the name server", lambda: on(None, "ss -Hlun sport = 53"))
    spawn([sys.executable, "-m", "http.server", "-b", CLIENT, "-d", str(folder), str(BACKEND_PORT)], folder / "app.out")


def is_served():
    with contextlib.closing(http.client.HTTPConnection(VIP, PORT, timeout=1)) as connection:
        connection.request("GET", "/")
        return connection.getresponse().status == 200


def expect_service(cluster, when):
    cluster.wait_until_connected()
    wait_for(f"a response {when}", is_served, ignoring=(OSError,))


def a_failed_write_is_repeated(cluster):
    obstacle = cluster.hosts_file(1).with_suffix(".new")
    obstacle.mkdir(parents=True)
    cluster.start(*cluster.nodes)
    expect_service(cluster, "with DNS")
    wait_for("the failed write", lambda: "cannot save the addresses" in str(cluster.logs()["gw1.log"]))
    obstacle.rmdir()
    wait_for("the saved addresses", lambda: all(map(cluster.has_saved_peers, cluster.nodes)))


def a_cold_start_needs_no_dns(cluster):
    cluster.reboot(*cluster.nodes)
    expect_service(cluster, "after a cold start")
    for name in ("gw1.test", "app.test"):
        wait_for(f"the warning about {name}", lambda name=name: f"cannot resolve {name}" in cluster.problems())
    check("the status knows that the backend has addresses", holds="gets no backends" not in cluster.problems())


def a_node_without_addresses_learns_them_from_its_peers(cluster):
    follower = cluster.wait_for_leader() % 3 + 1
    cluster.hosts_file(follower).write_text("damaged")
    cluster.reboot(follower)
    wait_for("the repaired file", lambda: cluster.has_saved_peers(follower))
    expect_service(cluster, "after a restart")


def reloads_need_no_dns(cluster):
    for node in cluster.nodes:
        cluster.check_output("upgrade", via=[node])
    expect_service(cluster, "after reloads")
    wait_for("the warning", lambda: "cannot resolve gw" in cluster.problems())


def main():
    enter_namespaces(or_skip="dns-outage")
    network = Network(3)
    with tempfile.TemporaryDirectory() as folder, NamedCluster(sys.argv[1], Path(folder), network=network) as cluster:
        start_servers(cluster.folder, network)
        cluster.write("gateway.json5", GATEWAY)
        cluster.configure([None] * 3, timing="calm", workers=1)
        a_failed_write_is_repeated(cluster)
        outage = links.firewall(None, "input", "udp dport 53")
        a_cold_start_needs_no_dns(cluster)
        a_node_without_addresses_learns_them_from_its_peers(cluster)
        reloads_need_no_dns(cluster)
        outage.repair()
        wait_for("the end of the warnings", lambda: "cannot resolve" not in cluster.problems())
        cluster.wait_for_status(0)
        for node in cluster.nodes:
            send_signal(signal.SIGKILL, pids(f"gw{node}"))


main()
