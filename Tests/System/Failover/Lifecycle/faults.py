"""What goes wrong with a machine. Each fault returns what removes its physical cause. The rest is left to `healing`."""

import shutil

import operations
from healing import heal
from lab import second_network
from lab.mix.excuses import Cause
from lab.network import CLIENT, on, pids
from lab.troubles import clocks, disks, links, processes
from lab.waiting import WaitError, wait_for
from service import FAILOVER_SECONDS

# No client may notice this much. benchmarks/bad-days measures what happens beyond it.
ROUND_TRIPS = {"lan": 0.005, "cautious": 0.04}
LOSS_PERCENT, SYNC_SECONDS = 2, 0.05


def nothing():
    pass


def kill(_, machine):
    machine.kill()
    return machine.wait_for_end


def power_loss(_, machine):
    machine.power_off()
    return machine.boot


def wait_for_detection(service, machine):
    wait_for(
        f"statuses without {machine}", lambda: not any(operations.is_alive(machine, other) for other in service.sound)
    )


def loss_for_good(service, machine):
    """The machine is replaced if the others have a quorum."""
    machine.power_off()
    wait_for_detection(service, machine)
    if service.sound:
        operations.join(service, replaces=machine)
    return machine.boot


def pause(_, machine):
    """The machine freezes, and its frames are dropped without a loss of carrier."""
    frozen = processes.frozen(pids(machine.name))
    drops = [
        links.filtered("pause", None, "netdev", f"{hook} device to-{machine}", "counter drop")
        for hook in ("ingress", "egress")
    ]

    def resume():
        for trouble in (*drops, frozen):
            trouble.repair()

    return resume


def brief_pause(service, machine):
    """The machine returns around the time at which the others notice."""
    machine.network.pause([machine.number], service.dice.uniform(0.05, 2))
    return nothing


def partition(_, machine):
    return links.partition(machine.name).repair


def on_all_machines(service, machine, trouble):
    """Every node must keep working, so none counts as affected. A change makes them all talk and write."""
    service.affected.discard(machine)
    operations.apply(service)
    wait_for(f"an effect of the {trouble.name}", trouble.has_effect)
    return trouble.repair


def delay(service, machine):
    return on_all_machines(service, machine, links.delay(machine.network, ROUND_TRIPS[service.timing]))


def packet_loss(service, machine):
    return on_all_machines(service, machine, links.loss(LOSS_PERCENT))


def slow_disks(service, machine):
    return on_all_machines(service, machine, service.storage.slow(SYNC_SECONDS))


def broken_link(service, machine):
    """Two machines reach all but each other."""
    if len(service.sound) < 2:
        return nothing
    peer = service.any_node()
    service.affected.add(peer)
    repair = links.firewall(machine.name, "output", f"ip daddr {peer.address} meta l4proto {{ tcp, udp }}").repair
    wait_for_report(service, "cannot reach each other")
    return repair


def cut_cable(service, machine):
    trouble = links.cut_cable(machine.name)
    if machine.is_running and not machine.is_witness:
        wait_for_report(service, "no carrier")
    return trouble.repair


def cut_second_cable(service, machine):
    port = second_network.port(machine.name)
    on(None, f"ip link set {port} down")
    wait_for_report(service, machine.second_link)
    return lambda: on(None, f"ip link set {port} up")


def removed_second_address(service, machine):
    """The kernel deletes the hook's route with it. The node must repair both, so it does not count as affected."""
    service.affected.discard(machine)
    if machine.holds_second_address:
        on(machine.name, f"ip address delete {second_network.VIP}/32 dev {machine.second_link}", check=False)
    return nothing


def flushed_firewall(_, machine):
    on(machine.name, "nft flush ruleset")
    return nothing


def removed_address(service, machine):
    for address in service.mix.addresses:
        links.removed_address(machine.name, address)
    return nothing


def failing_backends(_, machine):
    to_backends = f"ip daddr {CLIENT} tcp dport < 10000"
    return links.firewall(machine.name, "output", to_backends, "reject with tcp reset").repair


def wait_for_report(service, what):
    def is_reported():
        return any(
            what in problem["what"] for machine in service.members for problem in machine.status().get("problems", [])
        )

    try:
        wait_for(what, is_reported, FAILOVER_SECONDS)
    except WaitError:
        service.fail(f"`status` does not mention {what!r}")


def full_disk(service, machine):
    disks.full_disk(machine.disk, spare_bytes=4096)
    wait_for_report(service, "disk")
    return nothing


def wrong_clock(service, machine):
    machine.power_off()
    machine.boot()
    machine.environment = clocks.WallClock(service.mix.folder / f"clock-{machine}", seconds_ahead=20 * 60).environment
    machine.start()
    wait_for_report(service, "clock")
    return nothing


def mixed_timing(service, machine):
    machine.set_timing("wan")
    machine.require("upgrade")
    wait_for_report(service, "timing")
    return nothing


def rolled_back_disk(service, machine):
    """The machine returns to a snapshot from before a key was revoked."""
    copy = service.mix.folder / "snapshot"
    service.affected.clear()
    operations.add_key(service)
    machine.power_off()
    shutil.copytree(machine.data, copy)
    machine.boot()
    heal(service)
    operations.revoke_key(service)
    machine.power_off()
    service.affected.add(machine)
    shutil.rmtree(machine.data)
    shutil.move(copy, machine.data)
    machine.boot()
    machine.start()
    wait_for_report(service, "rolled back")
    return nothing


# With their weights. After these, clients must be served if the status has said that the cluster tolerates a failure.
ANY_TIME = {
    kill: 3,
    power_loss: 3,
    loss_for_good: 1,
    pause: 1,
    brief_pause: 1,
    partition: 2,
    cut_cable: 1,
    flushed_firewall: 1,
    removed_address: 1,
}
# These are the first fault of an episode.
FIRST = ANY_TIME | {
    removed_second_address: 1,
    delay: 1,
    packet_loss: 1,
    slow_disks: 1,
    broken_link: 1,
    failing_backends: 1,
    full_disk: 1,
    wrong_clock: 1,
    mixed_timing: 1,
    rolled_back_disk: 1,
}
# The other nodes stop hearing the machine.
SILENCING = {kill, power_loss, pause, partition, cut_cable}
# What a fault means for clients if it hits a holder. They may not notice any other.
CAUSES = {
    **dict.fromkeys(
        (*SILENCING, loss_for_good, brief_pause, broken_link, wrong_clock, rolled_back_disk), Cause.HOLDER_SILENT
    ),
    kill: Cause.HOLDER_KILLED,
    failing_backends: Cause.NO_BACKENDS,
}
