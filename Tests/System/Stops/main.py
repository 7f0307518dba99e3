"""Stops a node that has a request in flight, while the other nodes go down too. Argument: the binary."""

import socket
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.network import CLIENT, VIP, Network, enter_namespaces, inside, on
from lab.waiting import TIMEOUT, wait_for

PORT = 8080
# This is well below the 30 s of a drain.
PROMPT_EXIT_SECONDS = 15


def a_draining_node_votes_and_prolongs_no_outage(cluster: Cluster, backend: socket.socket) -> None:
    leader = cluster.wait_for_leader()
    draining, other = (node for node in cluster.nodes if node != leader)
    machine = f"gw{draining}"
    with inside(machine, lambda: socket.create_connection(("127.0.0.1", PORT), TIMEOUT)) as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: test\r\n\r\n")
        with wait_for("the request", lambda: accept_request(backend)):
            cluster.processes[draining].terminate()
            wait_for("the drain", lambda: not on(machine, f"ss -Htln sport = :{PORT}"))
            cluster.kill(other)
            exit_code, _ = cluster.run("keys", "put", "key", "value", via=[leader])
            check("the draining node completes the quorum", holds=exit_code == 0)
            cluster.kill(leader)
            exit_code = cluster.processes.pop(draining).wait(PROMPT_EXIT_SECONDS)
            check("its drain ends once nobody holds the address", holds=exit_code == 0)


def accept_request(backend: socket.socket) -> socket.socket | None:
    """Returns nothing for a health check."""
    connection, _ = backend.accept()
    if connection.recv(4096):
        return connection
    connection.close()
    return None


def main() -> None:
    enter_namespaces(or_skip="stops")
    network = Network(3)
    with (
        socket.create_server((CLIENT, 0)) as backend,
        tempfile.TemporaryDirectory() as folder,
        Cluster(sys.argv[1], Path(folder), network=network) as cluster,
    ):
        backend.settimeout(TIMEOUT)
        gateway = {
            "virtualAddresses": [VIP],
            "listeners": [{"name": "web", "port": PORT}],
            "upstreams": [{"name": "app", "backends": [f"{CLIENT}:{backend.getsockname()[1]}"]}],
            "routes": [{"path": "/", "upstream": "app"}],
        }
        cluster.write("gateway.json5", gateway)
        cluster.configure([None] * 3, workers=1)
        cluster.start(*cluster.nodes)
        cluster.wait_for_status(0)
        a_draining_node_votes_and_prolongs_no_outage(cluster, backend)


main()
