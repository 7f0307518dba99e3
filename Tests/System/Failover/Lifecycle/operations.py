"""What an operator does. Each operation returns False if it does not fit the cluster now.

While a fault lasts, a command may fail, and its change may or may not take effect.
"""

import needs
from lab.exits import REMOVED_STATUS
from lab.mix.excuses import Cause
from lab.mix.messages import HTTP_PORT
from lab.network import VIP
from lab.waiting import wait_for
from service import ask

MAX_MEMBERS = 5
# This covers the longest backoff.
FAILBACK_SECONDS = 80


def attempt(service, *words, machine=None):
    """Returns the result of a command that has succeeded. Without a fault, every command must."""
    machine = machine or service.any_node()
    service.say(f"{machine}: gwnode {' '.join(map(str, words))}")
    result = machine.execute(*words)
    if result.returncode == 0:
        return result
    if not service.affected:
        service.fail(f"it exits with {result.returncode}: {result.stdout}{result.stderr}")
    service.say(f"refused: {result.stderr.strip()[:200]}")
    return None


def check_effect(service, result):
    if service.awaits_upgrade:
        return
    if "not in force" not in result.stderr:
        service.check_changes(service.gateway_addresses)
    elif not service.affected:
        service.fail(result.stderr)


def apply(service):
    generation = next(service.counter)
    file = service.write_gateway_file(generation, holds=service.holds)
    if result := attempt(service, "config", "apply", "--yes", file):
        service.acknowledged = generation
        check_effect(service, result)


def roll_back(service):
    apply(service)
    earlier = service.acknowledged
    apply(service)
    attempt(service, "config", "rollback", "--yes")
    service.acknowledged = earlier
    if (served := ask(VIP, "/generation")[1]) != str(earlier):
        service.fail(f"after the rollback, clients get generation {served}, not {earlier}")


def fail_needs(service):
    """The address goes to its preferred node, leaves it while it fails the needs, and returns."""
    gateways = [machine for machine in service.members if not machine.is_witness]
    preferred = service.preferred = gateways[service.acknowledged % len(gateways)]
    apply(service)
    wait_for(f"the address on {preferred}", lambda: needs.holder(gateways) == preferred, FAILBACK_SECONDS)
    if len(gateways) > 1:
        service.say(f"{preferred} fails the needs of {needs.ADDRESS}")
        preferred.failure_marker.touch()
        wait_for("the address on another node", lambda: needs.holder(gateways) not in (preferred, None))
        preferred.failure_marker.unlink()
        wait_for(f"the return to {preferred}", lambda: needs.holder(gateways) == preferred, FAILBACK_SECONDS)


def switch_hold(service):
    service.holds = not service.holds
    apply(service)


def add_key(service):
    name = f"consumer-{next(service.counter)}"
    if attempt(service, "consumers", "add", name) and (result := attempt(service, "consumers", "key", name)):
        service.valid_keys[name] = result.stdout.split()[-1]
        check_effect(service, result)


def revoke_key(service):
    if not service.valid_keys:
        return False
    name, key = service.valid_keys.popitem()
    if result := attempt(service, "consumers", "remove", name):
        service.revoked_keys[name] = key
        check_effect(service, result)
    return True


def rotate_encryption_key(service):
    attempt(service, "encryption-key", "rotate")


def rotate_authority(service):
    attempt(service, "members", "secure", "--rotate")


def voting_gateways(service):
    voters = service.voters()
    return [machine for machine in service.sound if machine in voters and not machine.is_witness]


def transfer(service):
    if len(gateways := voting_gateways(service)) < 2:
        return False
    holders = service.holders()
    successor = service.dice.choice([machine for machine in gateways if machine not in holders] or gateways)
    return attempt(service, "leader", "transfer", "--to", successor.name)


def drain(service):
    if len(gateways := voting_gateways(service)) < 2:
        return False
    name = service.dice.choice(gateways).name
    attempt(service, "node", "drain", "--yes", name)
    return attempt(service, "node", "undrain", name)


def reload(service):
    attempt(service, "upgrade", machine=service.any_node())


def reload_holders(service):
    for machine in service.holders():
        attempt(service, "upgrade", machine=machine)


def restart(service):
    if not service.tolerates_a_failure():
        return False
    machine = service.any_node()
    service.say(f"{machine}: restart")
    machine.stop()
    machine.start()
    return True


def can_commit(status):
    """A leader sees a voter's connection close at once, but gives up its quorum only after an election timeout."""
    are_alive = [node["alive"] for node in status.get("nodes", []) if node["member"] == "voter"]
    return status.get("quorum") and 2 * sum(are_alive) > len(are_alive)


def is_alive(machine, observer):
    return any(node["name"] == machine.name and node["alive"] for node in observer.status().get("nodes", []))


def join(service, machine=None, *, replaces=None):
    spare = [machine for machine in service.machines if machine not in service.members + list(service.affected)]
    via = service.any_node()
    if not machine and (not spare or (len(service.members) >= MAX_MEMBERS and not replaces)):
        return False
    if service.affected and not can_commit(via.status()):
        return False
    if not machine:
        machine = service.dice.choice(spare)
        machine.is_witness = len(service.members) > 1 and not replaces and service.dice.random() < 0.2
        machine.erase()
    options = [*(["--witness"] * machine.is_witness), *(["--replace", replaces.name] if replaces else [])]
    options += ["--rejoin"] * machine.node_file.exists()
    service.say(f"{machine}: gwnode join {via.address} TOKEN {' '.join(options)}")
    machine.set_up("join", via.address, via.new_token(), "--timeout", "20s", *options)
    service.members = [member for member in service.members if member not in (machine, replaces)] + [machine]
    wait_for(f"a configuration on {machine}", lambda: machine.is_witness or ask(machine.address, "/generation")[0])
    if machine in service.sound:
        # A change waits only for reachable nodes, and a member that dialled too early retries after a backoff.
        wait_for(f"connections to {machine}", lambda: all(is_alive(machine, other) for other in service.sound))
    return True


def remove(service):
    gateways, machine = voting_gateways(service), service.dice.choice(service.members)
    if len(service.members) < 3 or gateways == [machine]:
        return False
    machine.exits.expect_status(machine.gateway, REMOVED_STATUS)
    attempt(service, "members", "remove", machine.name, "--yes")
    service.members.remove(machine)
    machine.wait_for_end()
    return True


def demote(service):
    """The status asks for the promotion if failover needs it."""
    if len(gateways := voting_gateways(service)) < 2 or "failover" not in service.status():
        return False
    return attempt(service, "members", "demote", service.dice.choice(gateways).name)


def found(service, machines):
    machines[0].set_up("init", "--address", f"{VIP}:{HTTP_PORT}", "--timing", service.timing)
    service.members = machines[:1]
    wait_for("a healthy node", lambda: machines[0].status()["isHealthy"])
    apply(service)
    for machine in machines[1:]:
        join(service, machine)


def restore(service):
    """All machines are lost just after a backup."""
    (passphrase := service.mix.folder / "passphrase").write_text("seven green lanterns")
    attempt(service, "snapshot", "save", "backup", "--passphrase-file", passphrase)
    machines = sorted(service.members, key=lambda machine: machine.is_witness)
    service.say(f"{machines[0]}: gwnode init --from backup, after the loss of {machines}")
    for machine in machines:
        machine.power_off()
        machine.erase()
        machine.boot()
    machines[0].set_up("init", "--from", "backup", "--passphrase-file", passphrase)
    service.members = machines[:1]
    wait_for("a healthy node", lambda: machines[0].status()["isHealthy"])
    for machine in machines[1:]:
        join(service, machine)


def upgrade(service, program):
    for machine in service.machines:
        machine.install(program)
    for machine in service.members:
        attempt(service, "upgrade", machine=machine)
    service.awaits_upgrade = False


# With their weights.
ANY_TIME = {apply: 4, add_key: 3, revoke_key: 3, transfer: 3, reload: 2, join: 2}
WITHOUT_FAULT = ANY_TIME | {
    roll_back: 1,
    switch_hold: 1,
    rotate_encryption_key: 1,
    rotate_authority: 1,
    drain: 0.5,
    restart: 1,
    remove: 2,
    demote: 0.5,
}
# No client may notice any other operation.
CAUSES = {drain: Cause.DRAIN_OR_STOP, restart: Cause.DRAIN_OR_STOP, remove: Cause.REMOVAL, restore: Cause.NO_QUORUM}
