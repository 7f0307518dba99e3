"""Forces new clusters from the survivors of a lost quorum. Argument: the binary."""

import shutil
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.exits import REMOVED_STATUS
from lab.machines import Machine
from lab.network import VIP, Network, addresses_of, enter_namespaces, launcher
from lab.process import spawn
from lab.waiting import TIMEOUT, wait_for


def wait_for_failover(machine):
    wait_for("three voters", lambda: machine.status().get("failover", {}).get("toleratedFailures") == 1)


def a_leaving_voter_can_be_forced(lost, leaving, stopped):
    stopped.stop()
    lost.require("members", "remove", leaving.name, "--force", "--yes")
    wait_for("the queued removal", lambda: "leaving" in leaving.execute("members", "list").stdout)
    lost.power_off()
    leaving.stop()
    leaving.require("force-new-cluster", "--yes")
    leaving.start()
    wait_for("the address", lambda: VIP in addresses_of(leaving.name))
    check("the survivor has the data", holds=leaving.require("keys", "get", "key").strip() == "value")
    lost.boot()
    for machine in (lost, stopped):
        machine.set_up("join", leaving.address, leaving.new_token(), "--rejoin")
    wait_for_failover(leaving)
    check("it stays a member", holds="leaving" not in leaving.require("members", "list"))


def only_one_of_two_forced_survivors_starts(first, second, lost):
    lost.power_off()
    for machine in (first, second):
        machine.stop()
    for machine in (first, second):
        machine.require("force-new-cluster", "--yes")
    log = second.folder / "second.log"
    command = [*launcher(second.name), str(second.program), "run", "--config", str(second.node_file)]
    refused = spawn(command, log)
    first.start()
    check("the second refuses to start", holds=refused.wait(TIMEOUT) == REMOVED_STATUS)
    check("it names the first", holds=f"member at {first.address}:" in log.read_text())
    first.stop()
    check("it also refuses while that is stopped", holds=refuses_to_start(second))
    first.start()
    wait_for("the address", lambda: VIP in addresses_of(first.name))
    second.set_up("join", first.address, first.new_token(), "--rejoin")
    check("the advice works", holds=second.name in first.require("members", "list"))


def refuses_to_start(machine):
    command = [*launcher(machine.name), str(machine.program), "run", "--config", str(machine.node_file)]
    return spawn(command, machine.folder / "forced.log").wait(TIMEOUT) == REMOVED_STATUS


def a_node_forced_beside_its_quorum_does_not_start(forced, *others):
    other = others[0]
    wait_for_failover(other)
    forced.stop()
    report = forced.require("force-new-cluster", "--yes", "--ignore-conflicts")
    check("the command announces the refusal", holds="will not start" in report)
    for machine in others:
        machine.stop()
    check("it refuses to start, even while the others are stopped", holds=refuses_to_start(forced))
    for machine in others:
        machine.start()
    wait_for("a quorum", lambda: other.status().get("quorum"))
    forced.set_up("join", other.address, other.new_token(), "--rejoin")
    wait_for_failover(other)


def an_unrelated_cluster_is_no_obstacle(survivor, reused):
    for machine in (survivor, reused):
        machine.stop()
    reused.erase()
    reused.set_up("init", "--address", "10.78.0.101", "--timing", "cautious")
    wait_for("its quorum", lambda: reused.status().get("quorum"))
    refusal = survivor.execute("force-new-cluster", "--yes").stderr
    check("the refusal names the way out", holds="unrelated cluster, add --ignore-conflicts" in refusal)
    survivor.require("force-new-cluster", "--yes", "--ignore-conflicts")
    check("a quorum counts although it has none of the addresses", holds=refuses_to_start(survivor))
    (survivor.data / "forced").unlink()
    survivor.start()
    wait_for("the address", lambda: VIP in addresses_of(survivor.name))


def main():
    enter_namespaces(or_skip="recovery")
    folder = Path(tempfile.mkdtemp(dir="/run"))
    program = Path(shutil.copy(sys.argv[1], folder / "gwnode"))
    network = Network(3)
    first, second, third = machines = [Machine(number, network, folder, program) for number in network.numbers]
    first.set_up("init", "--address", VIP, "--timing", "cautious")
    for machine in (second, third):
        machine.set_up("join", first.address, first.new_token())
    wait_for_failover(first)
    first.require("keys", "put", "key", "value")
    a_leaving_voter_can_be_forced(first, second, third)
    a_node_forced_beside_its_quorum_does_not_start(third, second, first)
    only_one_of_two_forced_survivors_starts(second, first, third)
    an_unrelated_cluster_is_no_obstacle(second, first)
    for machine in machines:
        machine.exits.check()


main()
