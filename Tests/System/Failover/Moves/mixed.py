"""Runs scenarios under the mix of clients, one after the other, on a cluster with default settings.

In all of them, no POST may arrive twice, no byte may be wrong, no address may have two holders and no connection two
owners. lab/mix/excuses.py says which clients may fail.
"""

import argparse
import os
import random
import shutil
import sys
import tempfile
import time
from pathlib import Path

import testbed
from lab.checks import CheckError, skip
from lab.cluster import unpacked
from lab.mix.driver import Mix
from lab.mix.results import Kind, Outcome
from lab.network import enter_namespaces
from lab.process import ending_descendants
from scenarios import Scenarios
from variants import CLIENTS, Site, Variant
from watching import Watch

SCENARIOS = {
    "calm": (Scenarios.calm, "seconds without an event"),
    "transfers": (Scenarios.transfers, "leadership transfers, some back to back"),
    "returns": (Scenarios.returns, "transfers that are reversed within a second"),
    "flushes": (Scenarios.flushes, "transfers, after which the holder's firewall is flushed"),
    "bans": (Scenarios.bans, "transfers, after which the previous holder's firewall drops its clients for a while"),
    "killed-owners": (Scenarios.killed_owners, "transfers, after which the previous holder is killed"),
    "reloads": (Scenarios.reloads, "transfers, after which the previous or the new holder is reloaded"),
    "filtered-owners": (Scenarios.filtered_owners, "transfers from a node whose firewall accepts only local addresses"),
    "restarts": (Scenarios.restarts, "rolling restarts of all nodes"),
    "drains": (Scenarios.drains, "times `node drain --timeout 0s`, after which the machine is switched off"),
    "waiting-drains": (Scenarios.waiting_drains, "times the same without --timeout"),
    "pauses": (Scenarios.pauses, "pauses of the holder, the followers or the switch"),
    "cut-offs": (Scenarios.cut_offs, "partitions of a previous holder, which must stop serving"),
    "random-events": (Scenarios.random_events, "transfers, pauses, kills, dead machines and partitions"),
}
SHOWN_FAILURES = 40


def run_scenario(scenarios, name, count, seed):
    """Returns the problems."""
    print(f"\n{name}: {count}", flush=True)
    began, mix = time.monotonic(), scenarios.mix
    scenarios.cluster.wait_until_well()
    if scenarios.cluster.spreads:
        scenarios.cluster.wait_for_shares(testbed.LIMIT_SECONDS)
    mix.start(seed)
    try:
        SCENARIOS[name][0](scenarios, count)
        scenarios.settle()
    finally:
        result = mix.finish()
        print(result.table())
    problems = [str(entry) for entry in mix.excuses.unexcused(result.failures)]
    print(f"{name}: {len(result.failures) - len(problems)} excused failures, {time.monotonic() - began:.0f} s")
    # Random events can cut every stream of a kind before it ends.
    tried = {entry.kind for entry in result.entries if entry.outcome in (Outcome.COMPLETED, Outcome.CUT)}
    return problems + [f"no client of the kind {kind} was served" for kind in Kind if kind not in tried]


def run(options, folder):
    """Returns whether all scenarios have passed."""
    site = Site(options.variant)
    watch, mix = Watch(site), Mix(folder, site.addresses, CLIENTS)
    gateway = mix.gateway_file() | site.gateway_settings()
    released = unpacked(str(options.released.resolve()), folder) if options.released else None
    binary = str(options.binary.resolve())
    settings = site.node_settings() | ({"timing": options.timing} if options.timing else {})
    cluster = testbed.Nodes(site, folder, binary, gateway, mix.check, released, tls=True, **settings)
    if released:
        for n in 1, 3:
            cluster.wait_until_well()
            cluster.install(n)
            cluster.restart(n)
    forwards = not {Variant.DROPPING_SWITCH, Variant.NO_FORWARDING} & set(options.variant)
    scenarios = Scenarios(cluster, mix, watch, random.Random(options.seed), forwards=forwards)
    has_passed = True
    for name in SCENARIOS:
        if count := vars(options)[name]:
            problems = run_scenario(scenarios, name, count, options.seed)
            problems = watch.problems() + problems
            print(f"FAILED: {name}, with {len(problems)} problems" if problems else f"ok: {name}")
            print(*problems[:SHOWN_FAILURES], sep="\n", flush=True)
            has_passed &= not problems
    print("captured:", *(capture.report().counts for capture in watch.captures))
    return has_passed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    for name, (_, text) in SCENARIOS.items():
        parser.add_argument(f"--{name}", dest=name, type=int, default=0, metavar="N", help=f"N {text}")
    parser.add_argument("--variant", type=Variant, choices=list(Variant), action="append", default=[])
    parser.add_argument("--released", type=Path, metavar="BINARY", help="this founds the cluster, and gw2 keeps it")
    parser.add_argument("--timing", help="for a busy machine, on which the default one loses leases")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    options = parser.parse_args()
    if not any(vars(options)[name] for name in SCENARIOS):
        parser.error("name at least one scenario")
    if os.geteuid() != 0:
        skip("the mix of clients", "needs root, because newer kernels forward no frames in a user namespace")
        return 0
    enter_namespaces(or_skip="the mix of clients")
    print(f"seed {options.seed}", flush=True)
    folder = Path(tempfile.mkdtemp(prefix="gwnode-mix-", dir="/var/tmp"))
    try:
        with ending_descendants():
            has_passed = run(options, folder)
    except CheckError as error:
        has_passed = False
        print(f"FAILED: {error}")
    if not has_passed:
        print(f"the logs and the clients' journal are in {folder}; repeat the events with --seed {options.seed}")
        return 1
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
