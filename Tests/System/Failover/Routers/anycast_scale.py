"""Compares three voters with three voters and six learners, with anycast behind BIRD.

Measures how long a change takes to reach all nodes, and the leader's processor time: idle, and per rate-limited request
to any node. Fails if a change takes a second, or a cost grows faster than the number of nodes.
"""

import argparse
import contextlib
import http.client
import itertools
import json
import os
import statistics
import tempfile
import time
from pathlib import Path

from anycast import request_counts, wait_for_routes
from anycast_safety import ANYCAST
from lab.checks import check
from lab.network import enter_namespaces
from testbed import ADDRESSES, PORT, Lab

# The lab turns assertions on, which would distort the measurement.
del os.environ["GWNODE_ASSERTIONS"]

VOTERS, NODES = 3, 9
CONNECTIONS = 180
# The load grows with the cluster, as it does where nodes are added for capacity.
REQUESTS_PER_SECOND_AND_NODE = 200
BATCH = 4


def gateway(version):
    limits = {"one": "route", "many": "header:Key"}
    return ANYCAST | {
        "rateLimits": [{"name": name, "requests": 100_000, "by": key} for name, key in limits.items()],
        "routes": [{"path": "/", "respond": {"body": str(version)}}]
        + [{"path": f"/{name}", "respond": {"body": "ok"}, "rateLimits": [name]} for name in limits],
    }


def connect(stack, host):
    return stack.enter_context(contextlib.closing(http.client.HTTPConnection(host, PORT, timeout=10)))


def change_times(lab, rounds):
    """Returns the times from the start of `gwnode config apply` until every node serves the change."""
    times = []
    with contextlib.ExitStack() as stack:
        connections = [connect(stack, f"10.0.{node}.11") for node in lab.nodes]
        for version in range(1, rounds + 1):
            lab.write("next.json5", gateway(version))
            start = time.monotonic()
            lab.check_output("config", "apply", "--yes", "next.json5", via=[lab.count])
            for connection in connections:
                while time.monotonic() < start + 10:
                    connection.request("GET", "/")
                    if connection.getresponse().read() == str(version).encode():
                        break
            times.append(time.monotonic() - start)
            time.sleep(0.1)
    return times


def processor_seconds(lab, node):
    """Returns the time of a node's gateway and guard."""
    gateway_pid = lab.processes[node].pid
    guards = [pid for task in Path(f"/proc/{gateway_pid}/task").iterdir() for pid in children(task)]
    tasks = [task for pid in (gateway_pid, *guards) for task in Path(f"/proc/{pid}/task").iterdir()]
    return sum(int((task / "schedstat").read_text().split()[0]) for task in tasks) / 1e9


def children(task):
    return (task / "children").read_text().split()


def send_requests(connections, path, rate, seconds):
    """Returns the number of requests, each of which has a new key."""
    start, sent, order = time.monotonic(), 0, itertools.cycle(connections)
    while time.monotonic() < start + seconds:
        batch = list(itertools.islice(order, BATCH))
        for connection in batch:
            sent += 1
            connection.request("GET", path, headers={"Key": f"{start}-{sent}"})
        for connection in batch:
            response = connection.getresponse()
            if response.read() != b"ok":
                raise RuntimeError(f"a request got {response.status}")
        time.sleep(max(0, start + sent / rate - time.monotonic()))
    return sent


def costs(lab, seconds):
    leader = lab.wait_for_leader()

    def measure(work):
        before, start = processor_seconds(lab, leader), time.monotonic()
        result = work()
        return processor_seconds(lab, leader) - before, time.monotonic() - start, result

    used, elapsed, _ = measure(lambda: time.sleep(seconds))
    idle = used / elapsed
    found = {"idle, % of a processor": idle * 100}
    with contextlib.ExitStack() as stack:
        connections = [connect(stack, ADDRESSES[0]) for _ in range(CONNECTIONS)]
        rate = REQUESTS_PER_SECOND_AND_NODE * lab.count
        send_requests(connections, "/one", rate, 1)
        for name, path in (("one key", "/one"), ("a new key each", "/many")):
            used, elapsed, sent = measure(lambda path=path: send_requests(connections, path, rate, seconds))
            found[f"us per request, {name}"] = (used - idle * elapsed) / sent * 1e6
            print(f"{lab.count} nodes, {name}: {sent / elapsed:.0f} requests a second", flush=True)
    check(f"gw{leader} has led throughout", holds=lab.wait_for_leader() == leader)
    return found


def run(options, count):
    with tempfile.TemporaryDirectory() as folder, Lab(options.binary, Path(folder), count, "bird") as lab:
        lab.write_files(gateway(0), VOTERS, timing=options.timing)
        lab.wait_for_sessions()
        lab.start(*lab.nodes[:VOTERS])
        lab.wait_for_status(0)
        for node in lab.nodes[VOTERS:]:
            member = ["--id", str(node), "--name", f"gw{node}", "--raft", f"10.0.{node}.11:8101", "--learner"]
            connection = ["--ask", lab.admin(1), "--token-file", "admin.token"]
            steps = lab.check_output("members", "add", *member, "--admin", lab.admin(node), *connection, via=[])
            lab.fetch_certificate(node, steps)
            lab.start(node)
        wait_for_routes(lab, lab.nodes)
        lab.wait_for_status(0)
        times = change_times(lab, 10)
        what = f"a change reaches {count} nodes in {statistics.median(times) * 1000:.0f} ms"
        check(f"{what}, at most {max(times) * 1000:.0f}", holds=max(times) < options.slack)
        time.sleep(1)
        before = request_counts(lab)
        found = costs(lab, options.seconds)
        counts = [after - old for old, after in zip(before, request_counts(lab), strict=True)]
        check(f"all {count} nodes get requests: {counts}", holds=min(counts) > 0)
        return found


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--timing", default="lan")
    parser.add_argument("--slack", type=float, default=1, help="a factor for the time of a change, on a busy machine")
    options = parser.parse_args()
    small, large = run(options, VOTERS), run(options, NODES)
    print(json.dumps({VOTERS: small, NODES: large}))
    for name, cost in small.items():
        what = f"{name}: {cost:.1f} with {VOTERS} nodes, {large[name]:.1f} with {NODES}"
        check(what, holds=large[name] <= cost * NODES / VOTERS)


if __name__ == "__main__":
    enter_namespaces(or_skip="routers")
    main()
