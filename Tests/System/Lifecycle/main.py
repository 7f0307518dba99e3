"""Gives a cluster a long history of operations and faults under the mix of clients, and checks its promises throughout.

Calm phases, in which no request may fail, alternate with episodes in which faults and operations overlap.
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
from healing import heal
from lab.checks import CheckError, skip
from lab.cluster import unpacked
from lab.holders import HolderWatch
from lab.machines import Machine
from lab.mix.driver import Mix
from lab.mix.results import STREAMS, Outcome
from lab.network import VIP, Network, enter_namespaces, on
from lab.process import ending_descendants
from service import SPREAD_ADDRESSES, Service

MACHINES = 6
CALM_STEPS, FAULTY_STEPS = 10, 15
RESTORE_SHARE = 0.15


class History:
    def __init__(self, service, watch, *, has_needs):
        self.service, self.watch, self.dice, self.has_needs = service, watch, service.dice, has_needs
        self.steps = 0

    def choose(self, weights):
        return self.dice.choices(list(weights), list(weights.values()))[0]

    def operate(self, weights):
        while (operation := self.choose(weights))(self.service) is False:
            pass
        self.steps += 1
        return operation

    def calm_phase(self, end):
        self.service.mix.start(self.steps)
        done = set()
        if self.has_needs:
            operations.fail_needs(self.service)
            heal(self.service)
        while self.steps < end:
            done.add(self.operate(operations.WITHOUT_FAULT))
            heal(self.service)
        may_cut = STREAMS if done & operations.ENDING_STREAMS else set()
        self.finish(lambda entry: entry.outcome is Outcome.CUT and entry.kind in may_cut)

    def faulty_phase(self, end):
        self.service.mix.start(self.steps)
        while self.steps < end:
            self.episode()
        if self.dice.random() < RESTORE_SHARE:
            operations.restore(self.service)
            heal(self.service)
            self.steps += 1
        self.finish(lambda entry: entry.outcome not in (Outcome.DUPLICATED, Outcome.CORRUPTED))

    def finish(self, is_excused):
        problems = [str(entry) for entry in self.service.mix.finish().failures if not is_excused(entry)]
        if problems := self.watch.problems + problems:
            self.service.fail("\n".join(problems[:20]))
            self.watch.problems.clear()
        self.service.check_usage()

    def episode(self):
        service, repairs = self.service, []
        # With `hold`, two nodes that were apart keep an address until they hear each other.
        self.watch.allows_two = service.holds
        voters = sum(node["member"] == "voter" for node in service.status()["nodes"])
        fault = self.choose(
            {
                fault: weight
                for fault, weight in faults.FIRST.items()
                if voters > 1 or fault is not faults.rolled_back_disk
            }
        )
        repairs.append(self.inject(fault))
        if fault is not faults.rolled_back_disk and service.sound and self.dice.random() < 0.4:
            repairs.append(self.inject(self.choose(faults.ANY_TIME), is_claim_void=fault is faults.failing_backends))
        service.say("the causes end")
        for repair in repairs:
            repair()
        heal(service)
        self.watch.allows_two = False

    def inject(self, fault, *, is_claim_void=False):
        service = self.service
        machine, is_tolerated = service.any_node(), service.tolerates_a_failure() and not is_claim_void
        service.say(f"{machine}: {fault.__name__.replace('_', ' ')}")
        service.affected.add(machine)
        repair = fault(service, machine)
        self.steps += 1
        if fault in faults.SILENCING:
            faults.wait_for_detection(service, machine)
        if is_tolerated:
            service.wait_until_served("`status` has said that the cluster tolerates a failure")
        service.check_status_is_honest()
        for _ in range(self.dice.randrange(3) if service.sound else 0):
            self.operate(operations.ANY_TIME)
        return repair


def run(options, folder):
    dice = random.Random(options.seed)
    program = shutil.copy(options.binary, folder / "gwnode")
    first_program = unpacked(str(options.released.resolve()), folder) if options.released else program
    installed, network = Path(shutil.copy(first_program, folder / "gwnode-first")), Network(MACHINES)
    machines = [Machine(number, network, folder, installed) for number in network.numbers]
    count, addresses = dice.randint(2, 5), SPREAD_ADDRESSES if dice.random() < 0.3 else [VIP]
    service = Service(
        machines, Mix(folder, addresses), dice, holds=count == 2 or dice.random() < 0.2, keeps_going=options.keep_going
    )
    history = History(service, HolderWatch(network, [*addresses, needs.ADDRESS]), has_needs=options.seed % 2 == 1)
    machines[2].is_witness = dice.random() < 0.3
    service.awaits_upgrade = bool(options.released)
    operations.found(service, machines[:count])
    heal(service)
    if options.released:
        operations.add_key(service)
        operations.upgrade(service, program)
        heal(service)
    while history.steps < options.steps:
        history.calm_phase(
            min(history.steps + CALM_STEPS, options.steps * 2 // 5 if history.steps == 0 else options.steps)
        )
        history.faulty_phase(min(history.steps + FAULTY_STEPS, options.steps))
    if service.findings:
        raise CheckError(f"{len(service.findings)} promises were broken")
    print(f"ok: {history.steps} steps")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--steps", type=int, default=100)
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
