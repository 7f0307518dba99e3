"""Reverts machines to snapshots that were taken one after the other. Arguments: the binary and a scenario."""

import shutil
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.machines import Machine
from lab.network import VIP, Network, addresses_of, enter_namespaces, on
from lab.waiting import wait_for


def wait_until_healthy(machines: list[Machine]) -> None:
    def is_healthy(machine: Machine) -> bool:
        status = machine.status()
        voters = [node for node in status.get("nodes", []) if node["member"] == "voter"]
        return len(voters) == len(machines) and status["isHealthy"] and not (machine.data / "rolled-back").exists()

    wait_for("a healthy cluster", lambda: all(map(is_healthy, machines)))


def put(machine: Machine, value: str) -> None:
    wait_for(f"a change on {machine}", lambda: machine.execute("keys", "put", "key", value).returncode == 0)


def take_snapshot(machine: Machine) -> None:
    copy = machine.folder / f"{machine}-snapshot"
    shutil.rmtree(copy, ignore_errors=True)
    on(None, f"cp -a {machine.data} {copy}")


def take_snapshots(machines: list[Machine]) -> None:
    """Each node stops for its snapshot, so all later snapshots know of a start that it lacks."""
    for machine in machines:
        put(machine, f"before {machine}")
        machine.require("consumers", "add", machine.name)
        machine.stop()
        take_snapshot(machine)
        machine.start()
        wait_until_healthy(machines)
    put(machines[0], "after the snapshots")


def revert(machines: list[Machine]) -> None:
    for machine in machines:
        machine.power_off()
    for machine in machines:
        shutil.rmtree(machine.data)
        on(None, f"cp -a {machine.folder / f'{machine}-snapshot'} {machine.data}")
        machine.boot()


def start(machines: list[Machine]) -> None:
    for machine in machines:
        machine.start()


def lose_power_in_recovery(machines: list[Machine]) -> None:
    """The newest node does not repeat its verdicts once it has accepted the others, so they must have saved them."""
    *others, newest = machines
    starts = newest.data / "peer-starts"
    before = starts.read_bytes()
    start(others)
    wait_for("verdicts among the others", lambda: all((other.data / "rolled-back").exists() for other in others[:-1]))
    newest.start()
    wait_for(f"{newest} to accept the others", lambda: starts.read_bytes() != before)
    for machine in reversed(machines):
        machine.power_off()
    for machine in machines:
        machine.boot()


def check_value(machine: Machine, expected: str) -> None:
    value = machine.require("keys", "get", "key").strip()
    check(f"the cluster continues from the right data: {value}", holds=value == expected)


def revert_together(machines: list[Machine]) -> None:
    for is_interrupted in (False, True):
        revert(machines)
        if is_interrupted:
            lose_power_in_recovery(machines)
        start(machines)
        wait_until_healthy(machines)
        check_value(machines[0], f"before {machines[-1]}")


def revert_one_by_one(machines: list[Machine]) -> None:
    """The first learns of a start that the second then loses, so the two refuse each other."""
    first, second, _ = machines
    revert([first])
    known = (first.data / "peer-starts").read_bytes()
    first.start()
    wait_for(f"the verdict on {first}", (first.data / "rolled-back").exists)
    wait_for(f"{first} to record its peers' starts", lambda: (first.data / "peer-starts").read_bytes() != known)
    revert([second])
    second.start()
    wait_until_healthy(machines)
    check_value(first, "after the snapshots")


def revert_beside_a_learner(machines: list[Machine]) -> None:
    """The learner refuses the reverted voters too, and must notice that the intact one has restored them."""
    *reverted, learner, intact = machines
    intact.require("members", "demote", learner.name)
    revert(reverted)
    for machine in reverted:
        machine.start()
        wait_for(f"the verdict on {machine}", (machine.data / "rolled-back").exists)
    wait_for("the end of the verdicts", lambda: not any((other.data / "rolled-back").exists() for other in reverted))
    check_value(reverted[0], "after the snapshots")
    intact.require("members", "promote", learner.name)
    wait_until_healthy(machines)


def revert_a_majority_unnoticed(reverted: list[Machine], intact: Machine) -> None:
    """Snapshots of one moment agree with each other, so these voters make changes before they meet the intact one."""
    for machine in reverted:
        machine.stop()
        take_snapshot(machine)
    start(reverted)
    wait_until_healthy([*reverted, intact])
    put(intact, "newer")
    intact.require("consumers", "add", "newer")
    intact.stop()
    revert(reverted)
    start(reverted)
    put(reverted[0], "older")
    intact.start()
    advice = f"you can keep that by replacing {intact} instead"
    wait_for("the advice", lambda: advice in " ".join(intact.execute("status").stdout.split()))


def keep_the_newer_data(machines: list[Machine]) -> None:
    *reverted, intact = machines
    revert_a_majority_unnoticed(reverted, intact)
    for machine in machines:
        machine.stop()
    intact.require("force-new-cluster", "--yes")
    intact.start()
    for machine in reverted:
        machine.set_up("join", intact.address, intact.new_token(), "--rejoin")
    wait_until_healthy(machines)
    check_value(reverted[0], "newer")


def keep_the_older_data(machines: list[Machine]) -> None:
    *reverted, intact = machines
    revert_a_majority_unnoticed(reverted, intact)
    intact.stop()
    # This reaps the gateway, as a service manager does. `join` would take its zombie for a running node.
    intact.exits.check()
    intact.set_up("join", reverted[0].address, reverted[0].new_token(), "--rejoin")
    wait_until_healthy(machines)
    check_value(intact, "older")


# With five voters, a majority includes nodes that get their first verdict from one that was rolled back too.
SCENARIOS = {
    "together": (5, revert_together),
    "one-by-one": (3, revert_one_by_one),
    "learner": (4, revert_beside_a_learner),
    "keep-newer": (3, keep_the_newer_data),
    "keep-older": (3, keep_the_older_data),
}


def main() -> None:
    enter_namespaces(or_skip="snapshots")
    folder = Path(tempfile.mkdtemp(dir="/run"))
    program = Path(shutil.copy(sys.argv[1], folder / "gwnode"))
    size, scenario = SCENARIOS[sys.argv[2]]
    network = Network(size)
    machines = [Machine(number, network, folder, program) for number in network.numbers]
    first, last = machines[0], machines[-1]
    first.set_up("init", "--address", VIP, "--timing", "cautious")
    for machine in machines[1:]:
        machine.set_up("join", first.address, first.new_token())
    wait_until_healthy(machines)
    take_snapshots(machines)
    scenario(machines)

    last.power_off()
    put(first, "without the intact node")
    restored = machines[:-1]
    wait_for("a holder among the restored nodes", lambda: any(VIP in addresses_of(other.name) for other in restored))
    for machine in machines:
        machine.exits.check()


main()
