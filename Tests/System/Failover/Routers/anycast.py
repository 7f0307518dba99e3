"""Measures anycast with real routing daemons: the spread of clients, a shared rate limit, maintenance and failures."""

import argparse
import contextlib
import http.client
import re
import signal
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from anycast_safety import ANYCAST, apply
from clients import Clients
from lab.checks import check
from lab.network import enter_namespaces, on
from lab.process import spawn, stop
from lab.waiting import wait_for
from testbed import ADDRESSES, PORT, Lab

RATE, BURST, QUOTA = 200, 50, 300
GATEWAY = ANYCAST | {
    "rateLimits": [
        {"name": "rate", "requests": RATE, "burst": BURST, "by": "route"},
        {"name": "quota", "requests": QUOTA, "per": "24h", "burst": QUOTA, "by": "route"},
    ],
    "routes": ANYCAST["routes"]
    + [{"path": f"/{name}", "respond": {"body": "ok"}, "rateLimits": [name]} for name in ("rate", "quota")],
}


def wait_for_routes(lab, nodes):
    wait_for(f"routes to {nodes}", lambda: all(lab.routes(address) == nodes for address in ADDRESSES))


def without(lab, node):
    return [other for other in lab.nodes if other != node]


def request_counts(lab):
    pages = [lab.get(node, "/metrics").decode() for node in lab.nodes]
    return [sum(map(int, re.findall(r"^gwnode_requests_total\S* (\d+)", page, re.MULTILINE))) for page in pages]


def is_admitted(path):
    with contextlib.closing(http.client.HTTPConnection(ADDRESSES[0], PORT, timeout=5)) as connection:
        connection.request("GET", path)
        return connection.getresponse().status == 200


def count_admitted(path, seconds):
    """Returns how many requests were sent and admitted, and the time that they took."""

    def client(_):
        results = []
        while time.monotonic() < start + seconds:
            results.append(is_admitted(path))
        return results

    start = time.monotonic()
    with ThreadPoolExecutor(4) as pool:
        results = [result for each in pool.map(client, range(4)) for result in each]
    return len(results), sum(results), time.monotonic() - start


def traffic(lab, slack):
    before = request_counts(lab)
    sent, admitted, seconds = count_admitted("/rate", 3)
    shares = [(after - old) / sent for old, after in zip(before, request_counts(lab), strict=True)]
    check(f"{lab.daemon}: the nodes get {', '.join(f'{s:.0%}' for s in shares)} of {sent}", holds=min(shares) > 0.2)
    allowed = BURST + RATE * seconds
    is_exact = min(allowed, sent) * (1 - 0.05 * slack) <= admitted <= allowed
    check(f"{lab.daemon}: a rate limit admits {admitted} of {allowed:.0f}", holds=is_exact)
    admitted = 0
    # Quota that a node has borrowed and not used returns within a round.
    while more := count_admitted("/quota", 0.5)[1]:
        admitted += more
    check(f"{lab.daemon}: a quota admits {admitted} of {QUOTA}", holds=admitted == QUOTA)


def upgrade_and_transfer(lab):
    """Neither may change a route, so no request may fail."""
    leader = lab.wait_for_leader()
    # A node that has withdrawn after a fault returns by itself, which would pass for an effect of its upgrade.
    wait_for_routes(lab, lab.nodes)
    changes = lab.folder / "route-changes"
    monitor = spawn(["ip", "-netns", "router", "monitor", "route"], changes)
    with Clients(timeout=5) as clients:
        for node in (leader, without(lab, leader)[0]):
            lab.check_output("upgrade", "--config", f"gw{node}.json5", via=[])
        lab.check_output("leader", "transfer")
    stop(monitor)
    is_unchanged = not any(address in changes.read_text() for address in ADDRESSES)
    what = f"{lab.daemon}: two upgrades and a transfer change no route; failed: {clients.failures[:5]}"
    check(what, holds=is_unchanged and not clients.failures)


def maintenance(lab):
    """Each change of routes can reset the connections that are open at that moment, of which each client has one."""
    leader = lab.wait_for_leader()
    with Clients(timeout=5) as clients:
        lab.check_output("node", "drain", "--yes", f"gw{leader}")
        wait_for_routes(lab, without(lab, leader))
        lab.check_output("node", "undrain", f"gw{leader}")
        wait_for_routes(lab, lab.nodes)
        lab.stop(leader)
        wait_for_routes(lab, without(lab, leader))
        lab.start(leader)
        wait_for_routes(lab, lab.nodes)
    refused = [failure for failure in clients.failures if "Reset" not in failure]
    what = f"{lab.daemon}: a drain and a restart reset {len(clients.failures)} of {clients.count} requests"
    is_within_bound = len(clients.failures) <= 4 * len(clients.threads)
    check(f"{what}; other failures: {refused[:5]}", holds=is_within_bound and not refused)


def withdrawal(lab, what, limit, inject, repair):
    start = time.monotonic()
    inject()
    while 1 in lab.routes(ADDRESSES[0]) and time.monotonic() < start + limit:
        time.sleep(0.005)
    seconds = time.monotonic() - start
    check(f"{lab.daemon}: the route to {what} is gone after {seconds * 1000:.0f} ms", holds=seconds < limit)
    repair()
    wait_for_routes(lab, lab.nodes)


def failures(lab, slack):
    def send(number):
        return lambda: lab.processes[1].send_signal(number)

    withdrawal(lab, "a killed gateway", 0.25 * slack, lambda: lab.kill(1), lambda: lab.start(1))
    withdrawal(lab, "a hung gateway", 0.75 * slack, send(signal.SIGSTOP), send(signal.SIGCONT))
    withdrawal(lab, "a dead machine", 0.5 * slack, lambda: lab.cut(1), lambda: lab.mend(1))


def unfit_node(lab):
    """Only gw1 cannot reach the backend, which runs on the clients' machine."""
    backend = spawn([lab.binary, "demo-backend", "--listen", "10.0.0.11:9000", "--name", "b"], lab.folder / "b.log")
    health = {"type": "tcp", "interval": "500ms", "timeout": "500ms"}
    upstream = {"name": "app", "backends": ["10.0.0.11:9000"], "health": health}
    apply(lab, GATEWAY | {"upstreams": [upstream], "routes": [*GATEWAY["routes"], {"path": "/app", "upstream": "app"}]})
    chain = "chain out { type filter hook output priority 0; tcp dport 9000 reject; }"
    on("gw1", "nft -f -", f"table inet backend {{\n{chain}\n}}\n")
    wait_for_routes(lab, [2, 3])
    wait_for("the reason", lambda: "gw1: it does not announce" in lab.run("status")[1])
    on("gw1", "nft delete table inet backend")
    wait_for_routes(lab, lab.nodes)
    print(f"ok: {lab.daemon}: a node that reaches no backend withdraws, and returns", flush=True)
    apply(lab, GATEWAY)
    stop(backend)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("daemons", nargs="*", default=["bird", "frr"])
    parser.add_argument("--timing", default="lan")
    parser.add_argument("--slack", type=float, default=1, help="a factor for the limits, on a busy machine")
    options = parser.parse_args()
    for daemon in options.daemons:
        with tempfile.TemporaryDirectory() as folder, Lab(options.binary, Path(folder), daemon=daemon) as lab:
            lab.write_files(GATEWAY, timing=options.timing)
            lab.wait_for_sessions()
            lab.start(*lab.nodes)
            wait_for_routes(lab, lab.nodes)
            lab.wait_for_status(0)
            traffic(lab, options.slack)
            maintenance(lab)
            failures(lab, options.slack)
            if daemon == options.daemons[0]:
                unfit_node(lab)
            lab.wait_for_status(0)
            upgrade_and_transfer(lab)


if __name__ == "__main__":
    enter_namespaces(or_skip="routers")
    main()
