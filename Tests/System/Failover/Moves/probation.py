"""Both ends of a tunnel are reset if its next holder fails while the tunnel waits for a retransmission."""

import argparse
import select
import socket
import tempfile
from pathlib import Path

import testbed
from events import Event, cause
from lab.checks import check
from lab.network import VIP, addresses_of, enter_namespaces, on
from lab.process import ending_descendants
from lab.troubles import links

# Clients of a lost connection are probed for 15 s.
RESET_SECONDS = 20
# A new holder shares the record of one tunnel before it rebuilds any.
TUNNELS = 2
GATEWAY = {
    "virtualAddresses": [VIP],
    "withoutQuorum": "hold",
    "listeners": [{"name": "tunnel", "port": testbed.PORT, "forwardTo": "app"}],
    "upstreams": [{"name": "app", "backends": ["{}:{}".format(*testbed.BACKEND)], "sourceAddress": "virtual"}],
}


def has_socket(node, client):
    return bool(on(f"gw{node}", f"ss -Htn dport = :{client.getsockname()[1]}"))


def is_reset(end):
    return bool(select.select([end], [], [], RESET_SECONDS)[0] and end.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR))


def accept_tunnel(listener):
    """Health checks come from the nodes' own addresses."""
    while True:
        connection, (address, _) = listener.accept()
        if address == VIP:
            return connection
        connection.close()


def lose_carrier(cluster, former, successor, client):
    """No other node knows of the tunnel."""
    cluster.crash(former)
    cluster.wait_until("the tunnel is rebuilt", lambda: has_socket(successor, client))
    cable = links.cut_cable(f"gw{successor}")
    cluster.wait_until("the address is released", lambda: VIP not in addresses_of(f"gw{successor}"))
    cable.repair()


def die(cluster, former, successor, client):
    """The former holder has given up its copy, and has no record of the new one."""
    cable = links.cut_cable(f"gw{former}")
    cluster.wait_until("the tunnel is rebuilt", lambda: has_socket(successor, client))
    # The record of another tunnel tells the former holder that its successor looks after the clients.
    with socket.create_connection((VIP, testbed.PORT), testbed.LIMIT_SECONDS):
        cable.repair()
        cluster.wait_until("the former holder drops its copy", lambda: not has_socket(former, client))
        cluster.wait_until("a record reaches the former holder", lambda: cluster.known(former))
        cluster.crash(successor)


def kill(cluster, former, successor, client):
    """The kernel closes the sockets, and its FIN would pass for the end of the stream."""
    cluster.crash(former)
    cluster.wait_until("the tunnel is rebuilt", lambda: has_socket(successor, client))
    cause(Event.KILL_AND_START, successor, cluster)


FAULTS = {"loses-carrier": lose_carrier, "dies": die, "is-killed": kill}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--successor", choices=FAULTS, required=True)
    options = parser.parse_args()
    enter_namespaces(or_skip="tunnels on probation")
    network = testbed.DualStackNetwork(2)
    listener = socket.create_server(testbed.BACKEND)
    listener.settimeout(testbed.LIMIT_SECONDS)
    with tempfile.TemporaryDirectory() as folder, ending_descendants():
        cluster = testbed.Nodes(network, folder, str(options.binary.resolve()), GATEWAY)
        cluster.wait_until_well()
        former = cluster.holders()[VIP]
        (successor,) = set(cluster.nodes) - {former}
        clients = [socket.create_connection((VIP, testbed.PORT), testbed.LIMIT_SECONDS) for _ in range(TUNNELS)]
        backends = [accept_tunnel(listener) for _ in clients]
        cluster.wait_until("the records are shared", lambda: cluster.known(successor) >= TUNNELS)
        # These bytes never arrive, so they neither end the probation nor cause a reset. Empty segments pass.
        links.filtered("loss", None, "bridge", "output", f"tcp dport {testbed.PORT} ip length > 1000 drop")
        for client in clients:
            client.sendall(bytes(1000))
        FAULTS[options.successor](cluster, former, successor, clients[-1])
        check("the clients are reset", holds=all(map(is_reset, clients)))
        check("the backends are reset", holds=all(map(is_reset, backends)))


if __name__ == "__main__":
    main()
