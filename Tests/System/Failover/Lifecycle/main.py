"""Gives a cluster a long history of operations and faults under the mix of clients, and checks its promises throughout.

Without --steps, the history is the written one in scripts.py. lab/mix/excuses.py says which clients may fail.
"""

import argparse
import os
import random
import shutil
import sys
import tempfile
from pathlib import Path

import faults
import needs
import operations
import scripts
from equipment import EquippedMachine, TwoNetworks
from healing import heal
from history import History
from lab.checks import CheckError, skip
from lab.cluster import unpacked
from lab.holders import HolderWatch
from lab.mix.driver import Mix
from lab.network import VIP, enter_namespaces, on
from lab.process import ending_descendants, final_checks
from service import SPREAD_ADDRESSES, Service

MACHINES = 6


def run(options, folder):
    dice = random.Random(options.seed)
    program = shutil.copy(options.binary, folder / "gwnode")
    first_program = unpacked(str(options.released.resolve()), folder) if options.released else program
    installed, network = Path(shutil.copy(first_program, folder / "gwnode-first")), TwoNetworks(MACHINES)
    machines = [EquippedMachine(number, network, folder, installed) for number in network.numbers]
    if options.steps:
        count, addresses = dice.randint(2, 5), SPREAD_ADDRESSES if dice.random() < 0.3 else [VIP]
        holds, machines[2].is_witness = count == 2 or dice.random() < 0.2, dice.random() < 0.3
    else:
        count, addresses = 3, [VIP]
        holds, machines[2].is_witness = False, True
    service = Service(machines, Mix(folder, addresses), dice, options, holds=holds)
    final_checks.append(service.check_exits)
    history = History(service, HolderWatch(network, [*addresses, needs.ADDRESS]))
    operations.found(service, machines[:count])
    heal(service)
    if options.released:
        operations.add_key(service)
        operations.upgrade(service, program)
        heal(service)
    if options.steps:
        scripts.random_history(history, options.steps, has_needs=options.seed % 2 == 1)
    else:
        scripts.written_history(history)
    if service.findings:
        raise CheckError(f"{len(service.findings)} promises were broken")
    print(f"ok: {history.steps} steps")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--steps", type=int, help="the length of a random history")
    parser.add_argument(
        "--timing", choices=list(faults.ROUND_TRIPS), default="cautious", help="lan needs an idle machine"
    )
    parser.add_argument("--released", type=Path, metavar="BINARY", help="the cluster starts with this, and is upgraded")
    parser.add_argument("--keep-going", action="store_true", help="go on after a broken promise where possible")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    options = parser.parse_args()
    if os.geteuid() != 0:
        skip("the lifecycle", "needs root, because newer kernels forward no frames in a user namespace")
        return 0
    enter_namespaces(or_skip="the lifecycle")
    print(f"seed {options.seed}", flush=True)
    folder = Path(tempfile.mkdtemp(prefix="gwnode-lifecycle-", dir="/var/tmp"))
    try:
        with ending_descendants():
            run(options, folder)
    except CheckError as error:
        print(f"FAILED: {error}\nthe logs are in {folder}; repeat the steps above with --seed {options.seed}")
        return 1
    finally:
        for path in folder.glob("gw?"):
            on(None, f"umount --lazy {path}")
        for path in [*folder.glob("gw?-bin/gwnode"), *folder.glob("gwnode*")]:
            path.unlink()
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
