"""Heals the cluster with nothing but the commands that `status` prints."""

import contextlib
import re

import operations
from lab.checks import CheckError
from lab.exits import REMOVED_STATUS
from lab.mix.excuses import Cause
from lab.waiting import WaitError, wait_for

HEALING_SECONDS = 45
IN_FORCE_SECONDS = 5


def advice(status):
    """Returns the problems and the line about failover that have a command, unless they need other machines."""
    entries = [*status["problems"], status.get("failover", {}) | {"what": "failover"}]
    return [
        entry
        for entry in entries
        if "command" in entry
        and ("join-tokens" not in entry["command"] or "rolled back" in entry["what"])
        and "the preferred node" not in entry["what"]
        # No command ends this warning. It lasts for the quiet time, which repeated faults lengthen to minutes.
        and "the nodes or their network are slow" not in entry["what"]
    ]


def restart(service, machine):
    with service.mix.excuses.during(Cause.DRAIN_OR_STOP):
        machine.stop()
    machine.start()


def rejoin(service, machine):
    machine.stop()
    # This reaps the process, whose zombie `join` would take for a running node.
    service.check_exits()
    previous = machine.node_file.read_text()
    service.affected.add(machine)
    wait_for("a quorum", lambda: all(member.status().get("quorum") for member in service.sound))
    if operations.join(service, machine) and machine.node_file.read_text() == previous:
        service.fail(f"`join --rejoin` has not made {machine} a new node")
    service.affected.discard(machine)


def force_new_cluster(service, machine):
    others = [member for member in service.members if member != machine]
    # A node that learns of the new cluster exits, because it is no member of it.
    for other in others:
        other.exits.expect_status(other.gateway, REMOVED_STATUS)
    # This stops the only node that can serve.
    with service.mix.excuses.during(Cause.NO_QUORUM):
        machine.stop()
        machine.require("force-new-cluster", "--yes")
        machine.start()
        service.wait_until_served("the new cluster has started")
    service.members = [machine]
    for other in others:
        rejoin(service, other)


def repair_clocks(service):
    for machine in service.members:
        if machine.environment != service.storage.environment:
            machine.environment = service.storage.environment
            restart(service, machine)


def repair_timing(service):
    for machine in service.members:
        if f'"{service.timing}"' not in machine.node_file.read_text():
            machine.set_timing(service.timing)
            machine.execute("upgrade")


def follow(service, machine, problem):
    """Returns whether the command has changed anything. One that only shows a cause stands for its repair."""
    command, names = problem["command"], re.findall(r"gw\d", problem["what"])
    host = service.member(match[1]) if (match := re.match(r"ssh (\S+)", command)) else machine
    if "systemctl start gwnode" in command and not host.is_running:
        host.start()
    elif "systemctl restart gwnode" in command:
        restart(service, host)
    elif re.match(r"gwnode members (promote|demote)", command):
        machine.execute(*command.split()[1:])
    elif "rolled back" in problem["what"] and "join-tokens create" in command:
        rejoin(service, service.member(names[-1]))
    elif "rolled back" in problem["what"] and "force-new-cluster" in command:
        force_new_cluster(service, service.member(names[0]))
    elif command.startswith("df "):
        (service.member(names[0]).disk / "filler").unlink(missing_ok=True)
    elif "timedatectl" in command:
        repair_clocks(service)
    elif "timing" in problem["what"]:
        repair_timing(service)
    else:
        return False
    service.say(f"{machine} has advised: {command}")
    return True


def heal(service):
    service.affected.clear()

    def is_healed():
        service.check_exits()
        if not any(machine.is_running for machine in service.members):
            service.say(f"no node responds, so {service.members[0]} is started")
            service.members[0].start()
        statuses = {machine: status for machine in service.members if (status := machine.status())}
        if any(follow(service, machine, problem) for machine, status in statuses.items() for problem in advice(status)):
            return False
        return len(statuses) == len(service.members) and all(
            status["isHealthy"] and not advice(status) and len(status["nodes"]) == len(statuses)
            for status in statuses.values()
        )

    try:
        wait_for("a healthy cluster", is_healed, HEALING_SECONDS, interval=0.2)
    except WaitError as error:
        reports = "\n".join(f"{machine}:\n{machine.execute('status').stdout}" for machine in service.members)
        raise CheckError(f"the commands that `status` prints do not heal the cluster ({error})\n{reports}") from None
    service.wait_until_served("`status` is healthy")
    service.check_changes(service.addresses)
    service.check_machines()
    # A node that has just started builds its routing table a moment after it has caught up.
    with contextlib.suppress(WaitError):
        wait_for("the changes", lambda: not any(service.missing_changes(service.gateway_addresses)), IN_FORCE_SECONDS)
    service.check_changes(service.gateway_addresses)
