"""Troubles of cables, the switch and firewalls. Those between nodes hit Raft and VRRP alike."""

import itertools
import re
import subprocess
import sys
import time
from pathlib import Path

from lab.checks import CheckError
from lab.network import CLIENT, Network, add_cable, addresses_of, bring_up, on
from lab.process import stop
from lab.troubles import Trouble, any_of

CLUSTER_PROTOCOLS = ("meta l4proto { tcp, udp } th dport 8101", "ip protocol 112")
VRRP_GROUP = "01:00:5e:00:00:12"
table_numbers = itertools.count()


def filtered(name: str, machine: str | None, family: str, hook: str, *rules: str, priority: int = 0) -> Trouble:
    """Loads nftables rules, which have an effect once one of their counters has seen a packet."""
    table = f"table {family} trouble{next(table_numbers)}"
    chain = f"chain rules {{ type filter hook {hook} priority {priority}; {'; '.join(rules)}; }}"
    on(machine, "nft -f -", f"{table} {{ {chain}; }}")
    return Trouble(
        name,
        # A reboot or a flush may have removed the table, so it is declared before it is deleted.
        repair=lambda: on(machine, "nft -f -", f"{table}\ndelete {table}"),
        has_effect=lambda: bool(re.search("counter packets [1-9]", on(machine, f"nft list {table}"))),
    )


def delay(network: Network, round_trip: float) -> Trouble:
    """Delays the packets between all nodes. A program holds them back, because not every kernel has netem."""
    ports = {hardware.hex(":"): f"to-gw{node}" for hardware, node in network.hardware.items()}
    add_cable(None, "delay-in", None, "delay-out")
    bring_up(None, "delay-in")
    bring_up(None, "delay-out")
    arguments = ["delay-out", str(round_trip / 2), *map("=".join, ports.items())]
    relay = subprocess.Popen([sys.executable, Path(__file__).with_name("relay.py"), *arguments], stdout=subprocess.PIPE)
    if not relay.stdout or not relay.stdout.readline():
        raise CheckError("the relay that delays packets does not start")
    hook = f"ingress devices = {{ {', '.join(ports.values())} }}"
    rule = f"ether daddr {{ {', '.join(ports)}, {VRRP_GROUP} }} ether type ip counter fwd to delay-in"
    # Other troubles drop their packets first.
    detour = filtered("delay", None, "netdev", hook, rule, priority=1)

    def repair() -> None:
        detour.repair()
        # The packets that the relay still holds must not be lost.
        time.sleep(round_trip)
        stop(relay)
        on(None, "ip link delete delay-in")

    return Trouble("delay", repair, lambda: detour.has_effect() and relay.poll() is None)


def loss(percent: int) -> Trouble:
    """Drops packets between all nodes at random."""
    rule = f'iifname "to-gw*" oifname "to-gw*" ether type ip counter numgen random mod 100 < {percent} drop'
    return filtered("loss", None, "bridge", "forward", rule)


def partition(machine: str) -> Trouble:
    """Separates a node from its peers. It still reaches clients and backends."""
    rules = [f"{protocol} counter drop" for protocol in CLUSTER_PROTOCOLS]
    # The rules are on the switch's port, because delayed packets bypass the bridge.
    hooks = [f"{direction} device to-{machine}" for direction in ("ingress", "egress")]
    return any_of(filtered("partition", None, "netdev", hook, *rules) for hook in hooks)


def firewall(machine: str | None, hook: str, match: str, verdict: str = "drop") -> Trouble:
    """Blocks the machine's `input` or `output` that matches an nftables expression."""
    return filtered(f"firewall for {match}", machine, "inet", hook, f"{match} counter {verdict}")


def forgetful_firewall(machine: str) -> Trouble:
    """Silently drops the packets of the connections that are open now, as a firewall does after its restart.

    A new connection counts as an effect too, because a proxy without a pool has no others.
    """
    on(machine, "sysctl -qw net.netfilter.nf_conntrack_tcp_loose=0")
    return filtered(
        "forgetful firewall", machine, "inet", "input", "ct state invalid counter drop", "ct state new counter"
    )


def cut_cable(machine: str, port_prefix: str = "to", link: str = "eth0") -> Trouble:
    on(None, f"ip link set {port_prefix}-{machine} down")
    return Trouble(
        f"cut cable of {machine}",
        repair=lambda: on(None, f"ip link set {port_prefix}-{machine} up"),
        has_effect=lambda: "LOWER_UP" not in on(machine, f"ip link show {link}"),
    )


def silent_switch() -> Trouble:
    """The ports have a carrier, but forward nothing, as while spanning tree listens."""
    rules = {"prerouting": 'iifname "to-*" counter drop', "output": 'oifname "to-*" counter drop'}
    return any_of(filtered("silent switch", None, "bridge", hook, rule) for hook, rule in rules.items())


def narrow_link(machine: str, megabits: int) -> Trouble:
    """Limits what the machine sends, with the kernel's default queue. It has an effect once packets have to wait."""
    # Most systems use CUBIC, which fills the queue. BBR would not.
    on(machine, f"ip route replace {CLIENT} dev eth0 congctl cubic")
    on(machine, f"tc qdisc add dev eth0 root handle 1: tbf rate {megabits}mbit burst 16k latency 100ms")
    on(machine, "tc qdisc add dev eth0 parent 1:1 pfifo_fast")
    return Trouble(
        f"narrow link of {machine}",
        repair=lambda: on(machine, "tc qdisc delete dev eth0 root"),
        has_effect=lambda: bool(re.search("overlimits [1-9]", on(machine, "tc -s qdisc show dev eth0"))),
    )


def removed_address(machine: str, address: str) -> Trouble:
    """Removes a virtual address, as a network manager does. Restoring it is up to its holder."""
    was_held = address in addresses_of(machine)
    on(machine, f"ip address delete {address}/32 dev eth0", check=False)
    return Trouble(f"removed address of {machine}", repair=lambda: None, has_effect=lambda: was_held)
