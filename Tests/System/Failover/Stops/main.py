"""Stops and drains nodes with requests in flight. Argument: the binary."""

import contextlib
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.network import CLIENT, VIP, Network, addresses_of, enter_namespaces, inside, on
from lab.process import spawn
from lab.waiting import TIMEOUT, wait_for

PORT = 8080
REQUEST = b"GET / HTTP/1.1\r\nHost: test\r\n\r\n"
RESPONSE = b"HTTP/1.1 204 No Content\r\n\r\n"
# A drain that prolongs an outage would end sooner.
SLOW_RESPONSE_SECONDS = 2
# This is well below the 30 s of a drain.
PROMPT_EXIT_SECONDS = 15
# The release lasts until the test removes the file that it creates.
HOOK = """#!/bin/sh
case $1 in
claim) ip address replace "$2" dev eth0 ;;
release)
    if rm "$0.armed"; then touch "$0.releasing"; fi
    while [ -e "$0.releasing" ]; do sleep 0.05; done
    ip address del "$2" dev eth0 || true ;;
status) ip address show eth0 | grep -qF "${2%/*}/" ;;
esac
"""


def a_draining_node_votes_and_prolongs_no_outage(cluster: Cluster, backend: socket.socket) -> None:
    leader = cluster.wait_for_leader()
    draining, other = (node for node in cluster.nodes if node != leader)
    machine = f"gw{draining}"
    with inside(machine, lambda: socket.create_connection(("127.0.0.1", PORT), TIMEOUT)) as client:
        client.sendall(REQUEST)
        with wait_for("the request", lambda: accept_request(backend)):
            cluster.processes[draining].terminate()
            wait_for("the drain", lambda: not on(machine, f"ss -Htln sport = :{PORT}"))
            cluster.kill(other)
            exit_code, _ = cluster.run("keys", "put", "key", "value", via=[leader])
            check("the draining node completes the quorum", holds=exit_code == 0)
            cluster.kill(leader)
            exit_code = cluster.processes.pop(draining).wait(PROMPT_EXIT_SECONDS)
            check("its drain ends once nobody holds the address", holds=exit_code == 0)
            log = (cluster.folder / f"{machine}.log").read_text()
            check("it says that it has cut the request", holds="stopping: cut 1 connection " in log)


def a_sole_voter_finishes_its_requests(cluster: Cluster, backend: socket.socket) -> None:
    with inside("gw1", lambda: socket.create_connection(("127.0.0.1", PORT), TIMEOUT)) as client:
        client.sendall(REQUEST)
        with wait_for("the request", lambda: accept_request(backend)) as request:
            cluster.processes[1].terminate()
            wait_for("the drain", lambda: not on("gw1", f"ss -Htln sport = :{PORT}"))
            with contextlib.suppress(subprocess.TimeoutExpired):
                cluster.processes[1].wait(SLOW_RESPONSE_SECONDS)
            request.sendall(RESPONSE)
            check("a sole voter waits for a slow response", holds=client.recv(4096).startswith(b"HTTP/1.1 204"))
    cluster.processes.pop(1).wait(TIMEOUT)


def clients_are_served_until_the_hook_has_released(cluster: Cluster, backend: socket.socket, hook: Path) -> None:
    wait_for("the address", lambda: VIP in addresses_of("gw1"))
    hook.with_suffix(".armed").touch()
    cluster.processes[1].terminate()
    wait_for("the release", hook.with_suffix(".releasing").exists)
    with inside("gw1", lambda: socket.create_connection((VIP, PORT), TIMEOUT)) as client:
        client.sendall(REQUEST)
        with wait_for("the request", lambda: accept_request(backend)) as request:
            request.sendall(RESPONSE)
            check("a new client is served during the release", holds=client.recv(4096).startswith(b"HTTP/1.1 204"))
    hook.with_suffix(".releasing").unlink()
    cluster.processes.pop(1).wait(TIMEOUT)


@contextlib.contextmanager
def open_stream(cluster: Cluster, backend: socket.socket) -> Iterator[tuple[int, socket.socket, socket.socket]]:
    """Yields the holder, and both ends of a response that has begun and has no end."""
    cluster.wait_for_status(0)
    holder = cluster.wait_for_leader()
    with socket.create_connection((VIP, PORT), TIMEOUT) as client:
        client.sendall(REQUEST)
        with wait_for("the request", lambda: accept_request(backend)) as server:
            server.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n")
            client.recv(4096)
            yield holder, client, server


def seconds_left(cluster: Cluster, node: int) -> int:
    forwarding = cluster.status(node)["nodes"][node - 1].get("forwarding", {})
    return forwarding.get("endsInSeconds", 0) if forwarding.get("ownedConnections") else 0


def a_drain_lets_streams_run_until_its_timeout(cluster: Cluster, backend: socket.socket) -> None:
    with open_stream(cluster, backend) as (holder, client, server):
        admins = ",".join(map(cluster.admin, cluster.nodes))
        command = [cluster.binary, "node", "drain", "--yes", f"gw{holder}", "--admin", admins]
        drain = spawn(command, cluster.folder / "drain.log")
        wait_for("most of an hour for the stream", lambda: seconds_left(cluster, holder) > 3000)
        server.sendall(b"x")
        check("the stream continues, and the drain waits", holds=client.recv(1) == b"x" and drain.poll() is None)
        report = cluster.check_output("node", "drain", "--yes", f"gw{holder}", "--timeout", "100ms")
        check("--timeout cuts it, and says so", holds="cut 1 request" in report)
        check("the first drain returns too", holds=drain.wait(TIMEOUT) == 0)
    cluster.check_output("node", "undrain", f"gw{holder}")


def a_stop_says_what_it_cuts(cluster: Cluster, backend: socket.socket) -> None:
    with open_stream(cluster, backend) as (holder, _, _):
        cluster.stop(holder)
    log = (cluster.folder / f"gw{holder}.log").read_text()
    check("a stop counts what it cuts", holds="stopping: cut 1 connection " in log)
    check("it advises a drain", holds=f"`gwnode node drain gw{holder}` before a stop" in log)


def accept_request(backend: socket.socket) -> socket.socket | None:
    """Returns nothing for a health check."""
    connection, _ = backend.accept()
    if connection.recv(4096):
        return connection
    connection.close()
    return None


@contextlib.contextmanager
def started(network: Network, nodes: int, **settings: object) -> Iterator[tuple[Cluster, socket.socket]]:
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
        cluster.configure([None] * nodes, workers=1, **settings)
        cluster.start(*cluster.nodes)
        cluster.wait_for_status(0)
        yield cluster, backend


def main() -> None:
    enter_namespaces(or_skip="stops")
    network = Network(3)
    with started(network, 1) as (cluster, backend):
        a_sole_voter_finishes_its_requests(cluster, backend)
    with tempfile.TemporaryDirectory() as folder:
        hook = Path(folder, "hook")
        hook.write_text(HOOK)
        hook.chmod(0o755)
        with started(network, 1, virtualAddress={"provider": "exec", "command": str(hook)}) as (cluster, backend):
            clients_are_served_until_the_hook_has_released(cluster, backend, hook)
    with started(network, 3, timing="wan", moveTimeout="0.5s") as (cluster, backend):
        a_drain_lets_streams_run_until_its_timeout(cluster, backend)
        a_stop_says_what_it_cuts(cluster, backend)
    with started(network, 3) as (cluster, backend):
        a_draining_node_votes_and_prolongs_no_outage(cluster, backend)


main()
