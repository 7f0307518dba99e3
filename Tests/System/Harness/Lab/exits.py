"""Ends a real node's processes behind the lab's back, and checks that the lab notices exactly those exits."""

import contextlib
import json
import os
import signal
import sys
import tempfile
from pathlib import Path

from lab.checks import CheckError, check
from lab.cluster import Cluster
from lab.exits import ExitError, ExitWatch
from lab.network import VIP, Network, enter_namespaces
from lab.process import ending_descendants, send_signal, wait_for_exit
from lab.waiting import wait_for


@contextlib.contextmanager
def running_node(network):
    with tempfile.TemporaryDirectory() as folder, ending_descendants():
        cluster = Cluster(sys.argv[1], Path(folder), network=network)
        listeners = [{"name": "web", "port": 8080}]
        cluster.write(
            "gateway.json5", {"virtualAddresses": [VIP], "listeners": listeners, "routes": [], "upstreams": []}
        )
        cluster.configure([None], timing="wan", workers=1)
        cluster.start(1)
        cluster.wait_for_status(0)
        yield cluster


def gateway(cluster):
    return json.loads(cluster.get(1, "/v1/node"))["pid"]


def guard(cluster):
    return wait_for("a guard", lambda: cluster.status(1)["nodes"][0].get("guard", {}).get("pid"))


def upgraded_gateway(cluster):
    cluster.check_output("upgrade")
    return gateway(cluster)


def ordered_exits(network):
    with running_node(network) as cluster:
        first_guard = guard(cluster)
        send_signal(signal.SIGKILL, [first_guard])
        wait_for("another guard", lambda: guard(cluster) != first_guard)
        cluster.wait_for_status(0)
        pid = upgraded_gateway(cluster)
        send_signal(signal.SIGTERM, [pid])
        wait_for_exit(pid)
        check("a kill, an upgrade and a stop pass if they were ordered", holds=not cluster.exits[1].unordered())


def lines_out_of_order():
    with tempfile.TemporaryDirectory() as folder:
        watch = ExitWatch(Path(folder, "gw1.log"))
        old, new = 1001, 1002
        watch.log.write_text(
            f"2027-01-01T10:00:00.000Z info  guard: pid {old} runs\n"
            f"2027-01-01T10:00:05.040Z info  guard: pid {new} runs\n"
            "2027-01-01T10:00:05.000Z error vip: the guard process ended with signal 9 (Killed); more\n"
        )
        watch.read_log()
        check("a late line concerns the guard of its time", holds=list(watch.findings) == [f"the guard (pid {old})"])


def unordered_exit(network, find_process, number, expected):
    """Returns the error with which such a test ends."""
    try:
        with running_node(network) as cluster:
            pid = find_process(cluster)
            os.kill(pid, number)
            wait_for(expected, lambda: f"(pid {pid}) {expected}" in str(cluster.exits[1].unordered()))
    except ExitError as error:
        return str(error)
    raise CheckError(f"the test passes after {number.name}")


def main():
    enter_namespaces(or_skip="the watch for exits")
    network = Network(1)
    lines_out_of_order()
    ordered_exits(network)
    for find_process, number, expected in (
        (gateway, signal.SIGILL, "was killed by SIGILL"),
        (gateway, signal.SIGTERM, "exited with status 0"),
        (guard, signal.SIGKILL, "ended with"),
        (upgraded_gateway, signal.SIGKILL, "was killed by SIGKILL"),
    ):
        network.replace(1)
        error = unordered_exit(network, find_process, number, expected)
        check(f"the test fails with: {error.splitlines()[1]}", holds=f") {expected}" in error)


if __name__ == "__main__":
    main()
