"""Slows a cluster with the default timing down, and checks what clients and operators see. Argument: the binary."""

import contextlib
import ipaddress
import re
import socket
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.network import VIP, Network, addresses_of, enter_namespaces, on
from lab.troubles import links
from lab.waiting import TIMEOUT, wait_for

PORT = 8080
BORROWER = 3
LENT = str(ipaddress.ip_address(VIP) + 1)
GATEWAY = {
    "virtualAddresses": [VIP],
    "listeners": [{"name": "web", "port": PORT}],
    "routes": [{"path": "/", "respond": {"body": "hello"}}],
}


def holder(cluster):
    return wait_for("a holder", lambda: [node for node in cluster.nodes if VIP in addresses_of(f"gw{node}")])[0]


def is_served(connection):
    connection.sendall(b"GET / HTTP/1.1\r\nHost: test\r\n\r\n")
    return connection.recv(4096).endswith(b"hello")


def connect(address=VIP):
    return socket.create_connection((address, PORT), TIMEOUT)


def a_delay_lengthens_the_lease(cluster, network):
    with connect() as connection:
        check("a client is served", holds=is_served(connection))
        delay = links.delay(network, round_trip=0.1)
        for node in cluster.nodes:
            wait_for(
                f"the round trip in the status of node {node}",
                lambda node=node: cluster.status(node).get("longLease", {}).get("roundTripMicroseconds", 0) >= 100_000,
            )
        check("its connection continues", holds=is_served(connection))
    return delay


def operators_learn_the_reason(cluster):
    wait_for("the warning", lambda: "the nodes or their network are slow" in cluster.run("status")[1])
    status = cluster.run("status")[1]
    check("the status has a line for the lease", holds=bool(re.search(r"lease: (500 ms|1 s|2 s) since", status)))
    takeover = re.search(r"takeover: about (\d+) ms", status)
    check("its takeover includes the lease and three round trips", holds=bool(takeover) and int(takeover[1]) >= 850)
    metrics = cluster.get(holder(cluster), "/metrics").decode()
    check("one reason is set in the metrics", holds=len(re.findall(r"gwnode_raft_long_lease{.*} 1", metrics)) == 1)


def wait_for_quiet_log(cluster):
    node, indexes = holder(cluster), []

    def has_stopped_growing():
        indexes.append(re.findall(r"\ngwnode_raft_commit_index (\S+)", cluster.get(node, "/metrics").decode())[0])
        return indexes[-20:] == indexes[-1:] * 20

    wait_for("a quiet log", has_stopped_growing)
    check("no proposal repeats itself", holds=not any("backing off" in "".join(log) for log in cluster.logs().values()))


def a_second_claim_in_one_term_leaves_the_log_quiet(cluster):
    holder(cluster)
    cluster.write("without-address.json5", GATEWAY | {"virtualAddresses": []})
    cluster.check_output("config", "apply", "--yes", str(cluster.folder / "without-address.json5"))
    wait_for("the release", lambda: "virtual addresses released" in cluster.check_output("events"))
    cluster.check_output("config", "rollback", "--yes")
    wait_for_quiet_log(cluster)


def a_follower_without_large_packets_reports_no_outage(cluster):
    """The leader's reports wait behind the entry, and pass only when the connection is opened again."""
    leader = holder(cluster)
    follower = leader % 3 + 1
    small_mtu = links.firewall(f"gw{follower}", "input", "ip length > 1400")
    routes = [{"path": "/", "respond": {"body": "hello" * 2000}}]
    cluster.write("large.json5", GATEWAY | {"routes": routes})
    cluster.check_output("config", "apply", "--yes", str(cluster.folder / "large.json5"), via=[leader])
    cause = "receives small packets but not large ones"
    wait_for("the cause in the follower's status", lambda: cause in cluster.run("status", via=[follower])[1])
    # Each of these waits in vain for a linearizable read, so they span more than one such connection.
    statuses = [cluster.run("status", via=[follower])[1] for _ in range(8)]
    check("the follower reports no outage", holds=not any("outage:" in status for status in statuses))
    cluster.kill(follower % 3 + 1)
    wait_for("the leader to count the dead voter", lambda: "all changes fail" in cluster.run("status", via=[leader])[1])
    small_mtu.repair()


def a_node_that_starts_without_large_packets_is_explained(cluster):
    """The certificates do not pass, so the nodes cannot connect at all."""
    leader = holder(cluster)
    follower = leader % 3 + 1
    small_mtu = links.firewall(f"gw{follower}", "input", "ip length > 600")
    cluster.restart(follower)
    for node, peer in (leader, follower), (follower, leader):
        cause = f"node {peer} runs and connects, but its handshakes time out"
        wait_for(
            f"the cause in the status of node {node}", lambda n=node, c=cause: c in cluster.run("status", via=[n])[1]
        )
    small_mtu.repair()
    cluster.wait_for_status(0)


def a_node_reconnects_over_a_slow_network(cluster, network):
    """TCP, TLS and the hello take longer together than the handshake's usual timeout."""
    follower = holder(cluster) % 3 + 1
    delay = links.delay(network, round_trip=0.5)

    def count_connections():
        return "".join(cluster.logs()[f"gw{follower}.log"]).count("raft: connected to node")

    before = count_connections()
    cluster.restart(follower)
    wait_for("connections to both peers", lambda: count_connections() >= before + 2)
    delay.repair()


def a_dead_holder_is_replaced(cluster, network):
    network.cable(holder(cluster), "down").wait()
    with wait_for("a connection to the next holder", try_to_connect) as connection:
        check("the next holder serves", holds=is_served(connection))


def try_to_connect():
    try:
        return connect()
    except OSError:
        return None


def load_blocklist(cluster):
    elements = ", ".join(f"198.18.{number // 256}.{number % 256}" for number in range(10_000))
    ruleset = f"table ip blocklist {{ set banned {{ type ipv4_addr; elements = {{ {elements} }}; }}; }}"
    for node in cluster.nodes:
        on(f"gw{node}", "nft -f -", ruleset)
    wait_for("the long lease", lambda: cluster.status(1).get("longLease", {}).get("reason") == "large-nftables-sets")


def a_blocklist_lengthens_the_lease(cluster):
    load_blocklist(cluster)
    listing = on(f"gw{holder(cluster)}", "nft list table ip blocklist")
    check("nft reads the whole list on the holder", holds=listing.count("198.18.") == 10_000)


def a_borrower_that_has_just_been_elected_stops_gracefully(cluster):
    """Its loan still allows long grants, so the next leader renews it."""
    load_blocklist(cluster)
    if cluster.wait_for_leader() == BORROWER:
        cluster.check_output("leader", "transfer", "--to", "1")
    wait_for("the loan", lambda: LENT in addresses_of(f"gw{BORROWER}"))
    with connect(LENT) as connection:
        connection.sendall(b"GET / HTTP/1.1\r\n")
        cluster.check_output("leader", "transfer", "--to", str(BORROWER))
        cluster.processes[BORROWER].terminate()
        others = [f"gw{node}" for node in cluster.nodes if node != BORROWER]
        wait_for("the next holder", lambda: any(LENT in addresses_of(machine) for machine in others))
        connection.sendall(b"Host: test\r\n\r\n")
        check("a request outlasts the stop of an elected borrower", holds=connection.recv(4096).endswith(b"hello"))
    cluster.processes.pop(BORROWER).wait(TIMEOUT)


@contextlib.contextmanager
def started(network, timing, *, tls=False, gateway=GATEWAY):
    with tempfile.TemporaryDirectory() as folder, Cluster(sys.argv[1], Path(folder), network=network) as cluster:
        cluster.write("gateway.json5", gateway)
        cluster.configure([None] * 3, tls=tls, timing=timing, workers=1)
        cluster.start(*cluster.nodes)
        cluster.wait_for_status(0)
        yield cluster


def main():
    enter_namespaces(or_skip="lease")
    network = Network(3)
    # With a faster timing, a busy machine would give the lease another reason.
    with started(network, "wan") as cluster:
        a_second_claim_in_one_term_leaves_the_log_quiet(cluster)
        a_blocklist_lengthens_the_lease(cluster)
    addresses = [VIP, {"address": LENT, "prefer": f"gw{BORROWER}"}]
    with started(network, "wan", gateway=GATEWAY | {"virtualAddresses": addresses}) as cluster:
        a_borrower_that_has_just_been_elected_stops_gracefully(cluster)
    for node in cluster.nodes:
        on(f"gw{node}", "nft delete table ip blocklist")
    with started(network, "wan") as cluster:
        a_follower_without_large_packets_reports_no_outage(cluster)
    with started(network, "wan", tls=True) as cluster:
        a_node_that_starts_without_large_packets_is_explained(cluster)
        a_node_reconnects_over_a_slow_network(cluster, network)
    with started(network, "lan") as cluster:
        delay = a_delay_lengthens_the_lease(cluster, network)
        operators_learn_the_reason(cluster)
        wait_for_quiet_log(cluster)
        a_dead_holder_is_replaced(cluster, network)
        delay.repair()


main()
