"""What becomes of tunnels while a node holds the address alone."""

import argparse
import socket
import tempfile
from functools import partial
from pathlib import Path

import testbed
from lab.checks import check
from lab.network import VIP, enter_namespaces
from lab.process import ending_descendants
from lab.troubles import links
from probation import GATEWAY, accept_tunnel, has_socket, is_reset
from resets import TCP_BACKEND, TCP_PORT, TUNNELS, await_other_holder
from second_failure import carries


def open_tunnel(listener):
    """Health checks send nothing."""
    client = socket.create_connection((VIP, TCP_PORT), testbed.LIMIT_SECONDS)
    client.sendall(b"x")
    while not (backend := listener.accept()[0]).recv(1):
        backend.close()
    backend.settimeout(testbed.LIMIT_SECONDS)
    return client, backend


def check_forwarding(binary, folder):
    network = testbed.DualStackNetwork(3)
    listener = socket.create_server(TCP_BACKEND, backlog=4096)
    gateway = TUNNELS | {"virtualAddresses": [VIP], "withoutQuorum": "hold", "pauseTolerance": "3s"}
    cluster = testbed.Nodes(network, folder, binary, gateway)
    cluster.wait_until_well()
    owner, tunnel = cluster.holders()[VIP], open_tunnel(listener)
    cluster.order(owner, "leader", "transfer")
    holder = await_other_holder(cluster, owner)
    cluster.check_output("members", "demote", f"gw{owner}", via=[holder])
    cluster.wait_until("the demotion", lambda: "learner" in cluster.check_output("members", "list", via=[holder]))
    cluster.crash(next(n for n in cluster.nodes if n not in (owner, holder)))
    cluster.wait_until("a lone holder", lambda: "holdsAloneSince" in str(cluster.status(holder)))
    check("the previous holder's tunnel carries data", holds=carries(*tunnel))


def check_stale_copies(binary, folder, *, successor_reboots):
    """Neither end sends, and no node knows of the successor any more, but both ends must be reset."""
    network = testbed.DualStackNetwork(2)
    listener = socket.create_server(testbed.BACKEND, backlog=4096)
    cluster = testbed.Nodes(network, folder, binary, GATEWAY)
    cluster.wait_until_well()
    former = cluster.holders()[VIP]
    (successor,) = set(cluster.nodes) - {former}
    client = socket.create_connection((VIP, testbed.PORT), testbed.LIMIT_SECONDS)
    backend = accept_tunnel(listener)
    backend.settimeout(testbed.LIMIT_SECONDS)
    cluster.wait_until("the record is shared", lambda: cluster.known(successor))
    cable = links.cut_cable(f"gw{former}")
    cluster.wait_until("the tunnel is rebuilt", lambda: has_socket(successor, client))
    check("the successor continues the tunnel", holds=carries(client, backend))
    cluster.crash(successor)
    if successor_reboots:
        cluster.network.replace(successor)
        other_cable = links.cut_cable(f"gw{successor}")
        cluster.start(successor)
        other_cable.repair()
    cable.repair()
    cluster.wait_until("the address returns", cluster.holders)
    check("both ends are reset", holds=is_reset(backend) and is_reset(client))


def main():
    cases = {
        "forwarding": check_forwarding,
        "successor-dies": partial(check_stale_copies, successor_reboots=False),
        "successor-reboots": partial(check_stale_copies, successor_reboots=True),
    }
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("case", choices=cases)
    options = parser.parse_args()
    enter_namespaces(or_skip="tunnels without a quorum")
    with tempfile.TemporaryDirectory() as folder, ending_descendants():
        cases[options.case](str(options.binary.resolve()), folder)


if __name__ == "__main__":
    main()
