"""What goes wrong with a machine. Each fault returns what removes its physical cause. The rest is left to `healing`."""

import os
import shutil
import signal
from pathlib import Path

import operations
from healing import heal
from lab.network import CLIENT, on
from lab.process import run, send_signal
from lab.waiting import WaitError, wait_for
from service import FAILOVER_SECONDS


def nothing():
    pass


def kill(_, machine):
    send_signal(signal.SIGKILL, [machine.gateway])
    return machine.wait_for_end


def power_loss(_, machine):
    machine.power_off()
    return machine.boot


def is_alive(machine, observer):
    return any(node["name"] == machine.name and node["alive"] for node in observer.status().get("nodes", []))


def wait_for_detection(service, machine):
    wait_for(f"statuses without {machine}", lambda: not any(is_alive(machine, other) for other in service.sound))


def loss_for_good(service, machine):
    """The machine is replaced if the others have a quorum."""
    machine.power_off()
    wait_for_detection(service, machine)
    if service.sound:
        operations.join(service, replaces=machine)
    return machine.boot


def pause(service, machine):
    machine.network.pause([machine.number], service.dice.uniform(0.05, 2))
    return nothing


def partition(_, machine):
    """The machine still reaches clients and backends."""
    rule = "meta l4proto { tcp, udp } th dport 8101 drop"
    rules = "".join(
        f"chain {hook} {{ type filter hook {hook} device to-{machine} priority 0; {rule}; }}\n"
        for hook in ("ingress", "egress")
    )
    on(None, "nft -f -", f"table netdev {machine} {{ {rules} }}")
    return lambda: on(None, f"nft delete table netdev {machine}")


def broken_link(service, machine):
    """Two machines reach all but each other."""
    if len(service.sound) < 2:
        return nothing
    peer = service.any_node()
    service.affected.add(peer)
    repair = filter_output(machine, "link", f"ip daddr {peer.address} meta l4proto {{ tcp, udp }} drop")
    wait_for_report(service, "cannot reach each other")
    return repair


def cut_cable(service, machine):
    machine.network.cable(machine.number, "down").wait()
    if machine.is_running and not machine.is_witness:
        wait_for_report(service, "no carrier")
    return lambda: machine.network.cable(machine.number, "up").wait()


def flushed_firewall(_, machine):
    on(machine.name, "nft flush ruleset")
    return nothing


def removed_address(service, machine):
    for address in service.mix.addresses:
        on(machine.name, f"ip address delete {address}/32 dev eth0", check=False)
    return nothing


def filter_output(machine, name, rule):
    on(
        machine.name,
        "nft -f -",
        f"table ip {name} {{ chain output {{ type filter hook output priority 0; {rule}; }}; }}",
    )
    return lambda: on(machine.name, f"nft delete table ip {name}", check=False)


def failing_backends(_, machine):
    return filter_output(machine, "backends", f"ip daddr {CLIENT} tcp dport < 10000 reject with tcp reset")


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
    with (machine.disk / "filler").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(machine.disk).free - 4096)
    wait_for_report(service, "disk")
    return nothing


def wrong_clock(service, machine):
    machine.power_off()
    machine.boot()
    library = service.mix.folder / f"fast-clock-{machine}.so"
    run("clang", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("fast_clock.c"))
    machine.environment = {"LD_PRELOAD": str(library)}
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
    pause: 2,
    partition: 2,
    cut_cable: 1,
    flushed_firewall: 1,
    removed_address: 1,
}
# These are the first fault of an episode.
FIRST = ANY_TIME | {
    broken_link: 1,
    failing_backends: 1,
    full_disk: 1,
    wrong_clock: 1,
    mixed_timing: 1,
    rolled_back_disk: 1,
}
# The other nodes stop hearing the machine.
SILENCING = {kill, power_loss, partition, cut_cable}
