"""Measures what moves and failures cost the clients of routed addresses, with real routing daemons."""

import argparse
import signal
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from clients import Clients, is_served
from lab.checks import check
from lab.network import enter_namespaces, on
from lab.waiting import wait_for
from testbed import ADDRESSES, Lab

# BFD starts with one packet a second, and speeds up only once the session is established.
BFD_SETTLING_SECONDS = 2.5
# Each FRR on the way collects changes of routes for 50 ms, which no setting shortens.
KILL_LIMITS = {"bird": 0.1, "bird+frr": 0.1, "frr": 0.2}


def wait_for_holder(lab, other_than=None):
    """Waits until one node announces the addresses, and the router sends them to it alone."""

    def holder():
        found = {tuple(nodes) for address in ADDRESSES for nodes in (lab.announcers(address), lab.routes(address))}
        nodes = found.pop()
        return nodes[0] if not found and len(nodes) == 1 and nodes[0] != other_than and is_served() else None

    return wait_for("a single route to a holder", holder)


def wait_until_well(lab):
    if lab.daemon:
        lab.wait_for_sessions()
    lab.wait_for_status(0)


def check_no_failure(what, clients):
    # A client repeats a lost SYN after a second.
    summary = f"{what}: {clients.count} requests, the slowest {clients.slowest * 1000:.0f} ms"
    check(f"{summary}, failed: {clients.failures[:5]}", holds=not clients.failures and clients.slowest < 1)


def planned_moves(lab, rounds):
    holder = wait_for_holder(lab)
    with Clients(timeout=5) as clients:
        for _ in range(rounds):
            lab.check_output("leader", "transfer")
            holder = wait_for_holder(lab, other_than=holder)
        for _ in range(3):
            lab.check_output("leader", "transfer")
        holder = wait_for_holder(lab)
        lab.stop(holder)
        wait_for_holder(lab, other_than=holder)
    check_no_failure(f"{lab.daemon}: {rounds + 3} transfers and a stop", clients)
    lab.start(holder)


def failure(lab, what, limit, rounds, inject):
    """`inject` breaks a node and returns the function that repairs it."""
    gaps = []
    for _ in range(rounds):
        wait_until_well(lab)
        lab.wait_out_missing_voters_lease()
        holder = wait_for_holder(lab)
        with Clients(timeout=0.02) as clients:
            time.sleep(0.1)
            repair = inject(lab, holder)
            # Looking at the routes would compete with the failover for the processors. A holder that returned
            # sooner would also count as slow, and lengthen the next round's lease.
            time.sleep(0.8)
            wait_for("responses", lambda: is_served(0.1))
            time.sleep(0.1)
        gaps.append(clients.outage)
        repair()
    median = statistics.median(gaps)
    times = ", ".join(f"{gap * 1000:.0f}" for gap in sorted(gaps))
    check(f"{lab.daemon}: {what} costs {times} ms; the median must be below {limit * 1000:.0f}", holds=median < limit)


def kill_gateway(lab, node):
    lab.kill(node)
    return lambda: lab.start(node)


def stop_gateway(lab, node):
    lab.processes[node].send_signal(signal.SIGSTOP)
    return lambda: lab.processes[node].send_signal(signal.SIGCONT)


def kill_machine(lab, node):
    lab.cut(node)
    lab.signal(f"gw{node}", signal.SIGKILL)

    def reboot():
        lab.kill(node)
        lab.kill_daemon(node)
        on(f"gw{node}", "ip address flush dev lo scope global")
        lab.mend(node)
        lab.start_daemon(node)
        lab.start(node)
        lab.wait_for_sessions()
        time.sleep(BFD_SETTLING_SECONDS)

    return reboot


def dead_daemon(lab):
    wait_until_well(lab)
    holder = wait_for_holder(lab)
    start = time.monotonic()
    lab.kill_daemon(holder)
    wait_for_holder(lab, other_than=holder)
    seconds = time.monotonic() - start
    is_reported = f"gw{holder} has no BGP connection" in lab.run("status")[1]
    check(f"{lab.daemon}: the addresses leave a node without its daemon after {seconds:.1f} s", holds=is_reported)


def slow_router(lab):
    """The router keeps the old route beyond its withdrawal, and the nodes would route packets back to it."""
    for node in lab.nodes:
        on(f"gw{node}", "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1")
    lab.route(lab.wait_for_leader())
    wait_for_holder(lab)

    def follow(delay):
        time.sleep(delay)
        lab.route(lab.wait_for_leader())
        return wait_for_holder(lab)

    with Clients(timeout=5) as clients, ThreadPoolExecutor() as pool:
        for delay in (0.5, 1.4):
            lab.check_output("leader", "transfer")
            holder = follow(delay)
        lab.check_output("leader", "transfer")
        router = pool.submit(follow, 1.4)
        wait_for("an upgrade", lambda: lab.run("upgrade", "--config", f"gw{holder}.json5", via=[])[0] == 0)
        router.result()
    check_no_failure("a router that needs up to 1.4 s, also while the old holder is upgraded", clients)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("daemons", nargs="*", default=[*KILL_LIMITS, "none"], help="none: a slow router")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--timing", default="lan")
    parser.add_argument("--slack", type=float, default=1, help="a factor for the limits, on a busy machine")
    options = parser.parse_args()
    for name in options.daemons:
        daemon = None if name == "none" else name
        with tempfile.TemporaryDirectory() as folder, Lab(options.binary, Path(folder), daemon=daemon) as lab:
            lab.write_files(timing=options.timing)
            # A node notices a new session only after a moment, during which a transfer to it is refused.
            if daemon:
                lab.wait_for_sessions()
            lab.start(*lab.nodes)
            wait_until_well(lab)
            if not daemon:
                slow_router(lab)
                continue
            planned_moves(lab, options.rounds)
            failure(lab, "a killed gateway", KILL_LIMITS[daemon] * options.slack, options.rounds, kill_gateway)
            failure(lab, "a hung gateway", 0.5 * options.slack, options.rounds, stop_gateway)
            failure(lab, "a dead machine", 0.5 * options.slack, options.rounds, kill_machine)
            dead_daemon(lab)


if __name__ == "__main__":
    enter_namespaces(or_skip="routers")
    main()
