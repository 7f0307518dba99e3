"""Tries the HTTP features in combination, on one node in a network namespace of its own.

Each round covers every possible pair of values of the factors in factors.py, and checks the status, bytes and trailers
that client, backend and mirror receive. A body that was cut must never look complete. After each round, descriptors and
temporary files must be back at their idle level. The upgrades come last. A seed repeats the cases, not their timing.

Memory is judged from ten rounds on, with --without event=apply,event=remove,event=rename, because the Raft log holds
each version of the configuration for a while.
"""

import argparse
import asyncio
import logging
import os
import random
import shutil
import tempfile
from pathlib import Path

from backends import Backends
from cases import Case
from factors import FACTORS, RECONFIGURATIONS, cover, pairs
from findings import FAULTS, OUTCOMES, report
from lab.checks import check
from lab.cluster import Cluster
from lab.network import enter_namespaces
from lab.process import ending_descendants, run
from node import Node
from trials import Trials


def assignments(text):
    items = [item.partition("=")[::2] for item in text.split(",")]
    for name, value in items:
        if value not in FACTORS.get(name, ()):
            raise argparse.ArgumentTypeError(f"factors.py has no factor {name} with the value {value}")
    return items


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--cases", type=int, help="run only a sample of this size from each round")
    parser.add_argument("--engine", choices=["epoll", "io_uring"], help="default: as the node chooses")
    parser.add_argument("--tight", action="store_true", help="no memory for buffering, and small files for responses")
    listed = {"type": assignments, "action": "extend", "default": [], "metavar": "FACTOR=VALUE,…"}
    parser.add_argument("--fix", help="factors that keep one value, such as client=h2", **listed)
    parser.add_argument("--without", help="values to leave out, such as event=rename", **listed)
    parser.add_argument("--keep", type=Path, help="a folder that gets the node's logs")
    return parser.parse_args()


def prepare_network():
    enter_namespaces()
    run("ip", "link", "set", "lo", "mtu", "9000")
    # Small socket buffers let a slow reader hold up the gateway with small bodies.
    for name in ("tcp_rmem", "tcp_wmem"):
        Path("/proc/sys/net/ipv4", name).write_text("4096 65536 131072")


def allowed_values(options):
    remaining = {
        name: [value for value in values if (name, value) not in options.without] for name, values in FACTORS.items()
    }
    return remaining | {name: [value] for name, value in options.fix}


async def run_rounds(node, options):
    backends = Backends(node.cluster.folder, node.certificate)
    await backends.start()
    await asyncio.to_thread(node.start, backends.upstreams, is_tight=options.tight)
    trials, chance, choices = Trials(node, backends), random.Random(options.seed), allowed_values(options)
    upgrades, memory = [], []
    for number in range(1, options.rounds + 1):
        drawn = cover(chance, choices)
        if options.cases:
            drawn = chance.sample(drawn, min(options.cases, len(drawn)))
        cases = [Case(values, chance) for values in drawn]
        upgrades += [case for case in cases if case.event == "upgrade"]
        await trials.run_round([case for case in cases if case.event != "upgrade"])
        memory.append(node.memory_mebibytes())
        covered = set().union(*map(pairs, drawn))
        print(f"round {number}: {len(cases)} cases, {len(covered)} pairs, {memory[-1]} MiB", flush=True)
    is_comparable = len(memory) >= 10 and set(RECONFIGURATIONS).isdisjoint(choices["event"])
    if is_comparable and min(memory[-3:]) > 1.5 * max(memory[: len(memory) // 2]):
        report(f"memory keeps growing: {memory} MiB")
    await trials.run_upgrades(upgrades)


def main():
    options = parse_options()
    prepare_network()
    # asyncio complains about connections that are cut on purpose.
    logging.disable()
    environment = (
        os.environ | {"GWNODE_ASSERTIONS": "1"} | ({"GWNODE_ENGINE": options.engine} if options.engine else {})
    )
    with tempfile.TemporaryDirectory() as name, ending_descendants():
        folder = Path(name)
        try:
            asyncio.run(run_rounds(Node(Cluster(str(options.binary.resolve()), folder, environment)), options))
        finally:
            if options.keep:
                options.keep.mkdir(parents=True, exist_ok=True)
                for log in [*folder.glob("*.log"), *folder.glob("*.out")]:
                    shutil.copy(log, options.keep)
    print("outcomes:", ", ".join(f"{outcome}: {count}" for outcome, count in sorted(OUTCOMES.items(), key=str)))
    check(f"all combinations are right ({len(FAULTS)} faults, seed {options.seed})", holds=not FAULTS)


if __name__ == "__main__":
    main()
