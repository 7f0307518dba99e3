"""Reverts a voter to older data, so that it reuses the terms and indexes of lost changes. Argument: the binary."""

import shutil
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.machines import Machine
from lab.network import VIP, Network, enter_namespaces, on
from lab.waiting import wait_for

CONFLICT = "the leader lacks changes that this node has committed"


def copy_data(machine: Machine, name: str) -> Path:
    copy = machine.folder / f"{machine.name}-{name}"
    on(None, f"cp -a {machine.data} {copy}")
    return copy


def restore_data(machine: Machine, copy: Path) -> None:
    """A snapshot of the memory involves no restart, so the history of starts must not give the revert away."""
    shutil.copy(machine.data / "starts", copy)
    shutil.rmtree(machine.data)
    on(None, f"cp -a {copy} {machine.data}")


def write_and_stop(voter: Machine, learner: Machine, value: str) -> None:
    voter.start()
    learner.start()
    wait_for("the change", lambda: learner.execute("keys", "put", "key", value).returncode == 0)
    # Unlike a key, a consumer is confirmed only once the commit index is on the node's disk.
    learner.require("consumers", "add", value)
    learner.stop()
    voter.stop()


def reports_conflict(machine: Machine) -> bool:
    return CONFLICT in machine.execute("status").stdout


def main() -> None:
    enter_namespaces(or_skip="reverts")
    folder = Path(tempfile.mkdtemp(dir="/run"))
    program = Path(shutil.copy(sys.argv[1], folder / "gwnode"))
    network = Network(2)
    voter, learner = machines = [Machine(number, network, folder, program) for number in network.numbers]
    voter.set_up("init", "--address", VIP, "--timing", "cautious")
    learner.set_up("join", voter.address, voter.new_token())
    learner.require("keys", "put", "key", "old")
    learner.stop()
    voter.stop()
    copies = [copy_data(machine, "old") for machine in machines]
    write_and_stop(voter, learner, "lost")
    intact = copy_data(learner, "intact")
    for machine, copy in zip(machines, copies, strict=True):
        restore_data(machine, copy)
    write_and_stop(voter, learner, "new")
    restore_data(learner, intact)
    (voter.data / "peer-starts").unlink()

    voter.start()
    learner.start()
    wait_for("the conflict", lambda: reports_conflict(learner))
    wait_for("its record", (learner.data / "diverged").exists)
    voter.require("keys", "put", "key", "newer")
    learner.stop()
    voter.stop()
    learner.start()
    wait_for("the conflict after a restart, without a leader", lambda: reports_conflict(learner))
    learner.stop()
    learner.require("force-new-cluster", "--yes")
    learner.start()
    wait_for("the end of the conflict", lambda: not (learner.data / "diverged").exists())
    check("the intact node has kept its data", holds=learner.require("keys", "get", "key").strip() == "lost")
    for machine in machines:
        machine.exits.check()


main()
