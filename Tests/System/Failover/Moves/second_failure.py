"""Idle tunnels survive a killed gateway, although its successor still has records from an earlier failover."""

import argparse
import socket
import tempfile
from pathlib import Path

import testbed
from events import Event, cause
from lab.checks import check
from lab.network import VIP, enter_namespaces
from lab.process import ending_descendants
from probation import GATEWAY, accept_tunnel

# The more there are, the longer the guard needs to hand them over.
TUNNELS = 200


def carries(client, backend):
    try:
        for sender, receiver in ((client, backend), (backend, client)):
            sender.sendall(b"x")
            if receiver.recv(1) != b"x":
                return False
    except ConnectionError:
        return False
    return True


def has_guarded_all(cluster, holder):
    return f"gwnode_client_connections_guarded {TUNNELS}\n".encode() in cluster.get(holder, "/metrics")


def fail_holder(cluster, event):
    holder = cluster.holders()[VIP]
    standbys = set(cluster.nodes) - {holder}
    cluster.wait_until("the records are shared", lambda: all(cluster.known(n) >= TUNNELS for n in standbys))
    cluster.wait_until("the guard has the tunnels", lambda: has_guarded_all(cluster, holder))
    repair = cause(event, holder, cluster)
    cluster.wait_until("the address moves", lambda: (cluster.holders() or {}).get(VIP) in standbys)
    cluster.wait_until("the tunnels have arrived", lambda: has_guarded_all(cluster, cluster.holders()[VIP]))
    repair()
    cluster.wait_until_well()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    options = parser.parse_args()
    enter_namespaces(or_skip="a kill after a failover")
    network = testbed.DualStackNetwork(3)
    listener = socket.create_server(testbed.BACKEND, backlog=TUNNELS)
    listener.settimeout(testbed.LIMIT_SECONDS)
    gateway = {key: value for key, value in GATEWAY.items() if key != "withoutQuorum"}
    with tempfile.TemporaryDirectory() as folder, ending_descendants():
        cluster = testbed.Nodes(network, folder, str(options.binary.resolve()), gateway)
        cluster.wait_until_well()
        tunnels = [
            (socket.create_connection((VIP, testbed.PORT), testbed.LIMIT_SECONDS), accept_tunnel(listener))
            for _ in range(TUNNELS)
        ]
        for event in (Event.CUT, Event.KILL):
            fail_holder(cluster, event)
            check(f"all tunnels survive: {event.value}", holds=all(carries(*tunnel) for tunnel in tunnels))


if __name__ == "__main__":
    main()
