"""A client that only waits is told that its connection has ended, even if the holder is upgraded meanwhile."""

import argparse
import signal
import socket
import tempfile
from pathlib import Path

import testbed
from lab.checks import check
from lab.exits import REMOVED_STATUS
from lab.network import CLIENT, VIP, enter_namespaces, pids
from lab.process import ending_descendants, send_signal

TCP_PORT, TCP_BACKEND = 5432, (CLIENT, 9003)
TUNNELS = {
    "listeners": [{"name": "tcp", "port": TCP_PORT, "forwardTo": "tcp"}],
    "upstreams": [{"name": "tcp", "backends": [f"{TCP_BACKEND[0]}:{TCP_BACKEND[1]}"]}],
}


def connect(port):
    connection = socket.create_connection((VIP, port), testbed.LIMIT_SECONDS)
    connection.sendall(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
    return connection


def is_reset(connection):
    try:
        connection.recv(1)
    except ConnectionResetError:
        return True
    except TimeoutError:
        pass
    return False


def await_other_holder(cluster, former):
    def other_holder():
        holder = (cluster.holders() or {}).get(VIP)
        return holder != former and holder

    return cluster.wait_until("another holder", other_holder)


def check_removal(cluster, former, request, tunnel):
    cluster.order(former, "leader", "transfer")
    holder = await_other_holder(cluster, former)
    cluster.exits[former].expect_status(cluster.gateways[former], REMOVED_STATUS)
    cluster.check_output("members", "remove", f"gw{former}", "--yes", via=[holder])
    cluster.upgrade(holder)
    check("the removed node has answered the request", holds=request.recv(4096).startswith(b"HTTP/1.1 503"))
    check("the tunnel is reset", holds=is_reset(tunnel))


def check_crash(cluster, former, *connections):
    cluster.crash(former)
    cluster.upgrade(await_other_holder(cluster, former))
    check("the clients are reset", holds=all(map(is_reset, connections)))


def check_owner_crash(cluster, former, *connections):
    cluster.order(former, "leader", "transfer")
    await_other_holder(cluster, former)
    check_crash(cluster, former, *connections)


def check_stop(cluster, former, *_):
    """The pause tolerance keeps the upgrade waiting."""
    cluster.crash(former)
    holder = await_other_holder(cluster, former)
    for number in (signal.SIGUSR2, signal.SIGTERM):
        send_signal(number, [cluster.gateways[holder]])
    cluster.wait_for_end(holder)
    cluster.wait_until("no new process takes over", lambda: not pids(f"gw{holder}"))


def main():
    cases = {"removal": check_removal, "crash": check_crash, "owner-crash": check_owner_crash, "stop": check_stop}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("case", choices=cases)
    options = parser.parse_args()
    enter_namespaces(or_skip="resets")
    network = testbed.DualStackNetwork(3)
    # The backends never respond. Their queues have room for the health checks.
    backends = [socket.create_server(address, backlog=4096) for address in (testbed.BACKEND, TCP_BACKEND)]
    with backends[0], backends[1], tempfile.TemporaryDirectory() as folder, ending_descendants():
        binary, gateway = str(options.binary.resolve()), testbed.gateway_file(TUNNELS) | {"pauseTolerance": "3s"}
        cluster = testbed.Nodes(network, folder, binary, gateway, workers=1)
        cluster.wait_until_well()
        former = cluster.holders()[VIP]
        others = [n for n in cluster.nodes if n != former]
        # Only idle connections are counted, and the worker shares this one after the older ones.
        with (
            connect(testbed.PORT) as request,
            connect(TCP_PORT) as tunnel,
            socket.create_connection((VIP, testbed.PORT)),
        ):
            cluster.wait_until("the records are shared", lambda: all(map(cluster.known, others)))
            cases[options.case](cluster, former, request, tunnel)


if __name__ == "__main__":
    main()
