"""Machines that are network namespaces. The machine None is the script's own, on which clients and backends run."""

import ctypes
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TypeVar

from lab.checks import skip
from lab.process import run, send_signal

CLIENT, VIP = "10.78.0.254", "10.78.0.100"
CLIENT6 = "fd78::fe"
SWITCH = "switch0"
CLONE_NEWNET = 0x40000000
RTM_SETLINK, NLM_F_REQUEST, NLM_F_ACK = 19, 1, 4
IFLA_PROTINFO, NLA_F_NESTED, IFLA_BRPORT_STATE = 12, 0x8000, 1
BR_STATE_DISABLED, BR_STATE_FORWARDING = 0, 3
Value = TypeVar("Value")


def set_port_states(control: socket.socket, ports: Sequence[int], state: int) -> None:
    """Removing a port from the bridge instead would hold the kernel's routing lock, which all machines here share."""
    attribute = struct.pack("HHHHB3x", 12, IFLA_PROTINFO | NLA_F_NESTED, 5, IFLA_BRPORT_STATE, state)
    for port in ports:
        body = struct.pack("BxHiII", socket.AF_BRIDGE, 0, port, 0, 0) + attribute
        control.send(struct.pack("IHHII", 16 + len(body), RTM_SETLINK, NLM_F_REQUEST | NLM_F_ACK, 0, 0) + body)
        if error := -struct.unpack_from("i", control.recv(4096), 16)[0]:
            raise OSError(error, os.strerror(error))


def unshare(*, unprivileged: bool = False) -> list[str]:
    """Returns the words that start a program in new namespaces. With `unprivileged`, root gets a user namespace too."""
    user = ["--user", "--map-root-user"] if unprivileged or os.geteuid() != 0 else []
    return ["unshare", *user, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def in_namespaces(*, unprivileged: bool = False) -> list[str]:
    """Returns the words that start a script so that its `enter_namespaces` need not start it again."""
    return [*unshare(unprivileged=unprivileged), "env", "LAB_HAS_NAMESPACES=1", sys.executable]


def enter_namespaces(*, or_skip: str = "", unprivileged: bool = False) -> None:
    """Starts this script again as the first process of new namespaces, and returns there.

    All processes, links and mounts end with the script. `or_skip` names a test that needs nftables there.
    """
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if os.environ.pop("LAB_HAS_NAMESPACES", None) and os.getpid() == 1:
        on(None, "mount -t tmpfs tmpfs /run")
        bring_up(None, "lo")
        return
    command = unshare(unprivileged=unprivileged)
    has_tools = all(map(shutil.which, ("unshare", "ip", "nft")))
    if or_skip and (not has_tools or run(*command, "nft", "list", "tables", check=False).returncode != 0):
        skip(or_skip, "namespaces with nftables are not permitted" if has_tools else "needs unshare, ip and nft")
        sys.exit(0)
    os.execvp("unshare", [*in_namespaces(unprivileged=unprivileged), *sys.orig_argv[1:]])


def launcher(machine: str | None) -> list[str]:
    """Returns the words that start a program on the machine."""
    return ["ip", "netns", "exec", machine] if machine else []


def on(machine: str | None, command: str, text: str | None = None, *, check: bool = True) -> str:
    """Runs a command with `text` as its input, and returns its output."""
    return run(*launcher(machine), *command.split(), text=text, check=check).stdout


def inside(machine: str, make: Callable[[], Value]) -> Value:
    """Calls `make` in the machine's namespace, where the sockets that it opens stay."""

    def enter(namespace: int) -> None:
        if ctypes.CDLL(None, use_errno=True).setns(namespace, CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "setns")

    with Path("/proc/thread-self/ns/net").open() as own, Path("/run/netns", machine).open() as other:
        enter(other.fileno())
        try:
            return make()
        finally:
            enter(own.fileno())


def pids(machine: str) -> list[int]:
    return [int(pid) for pid in on(None, f"ip netns pids {machine}").split()]


def addresses_of(machine: str, link: str = "eth0") -> set[str]:
    words = on(None, f"ip -netns {machine} -brief address show dev {link}").split()
    return {word.partition("/")[0] for word in words if "/" in word}


def bring_up(machine: str | None, link: str, *addresses: str) -> None:
    commands = [f"address add {address} dev {link} {'nodad' if ':' in address else ''}\n" for address in addresses]
    on(machine, "ip -batch -", f"{''.join(commands)}link set {link} up\n")


def add_machine(machine: str, *sysctls: str) -> None:
    on(None, f"ip netns add {machine}")
    if sysctls:
        run(*launcher(machine), "sysctl", "-qw", *sysctls)
    bring_up(machine, "lo")


def add_cable(machine: str | None, link: str, peer: str | None, peer_link: str) -> None:
    """Adds a veth pair, both ends of which are down."""
    on(machine, f"ip link add {link} type veth peer name {peer_link} netns {peer or os.getpid()}")


def add_switch(*addresses: str) -> None:
    # Otherwise a bridge has the lowest MAC address of its ports, which changes silently when a machine is replaced.
    on(None, f"ip link add {SWITCH} address 02:00:00:78:00:fe type bridge")
    bring_up(None, SWITCH, *addresses)


def plug_in(machine: str, *addresses: str, switch: str = SWITCH, options: str = "") -> None:
    """Connects the machine's eth0, which gets the `options` of ip-link, to the port to-MACHINE of a switch."""
    on(None, f"ip link add to-{machine} up master {switch} type veth peer name eth0 {options} netns {machine}")
    bring_up(machine, "eth0", *addresses)


class Network:
    """The machines gw1, gw2… on one switch with CLIENT, which is their router. Call `enter_namespaces` first.

    The methods that cause a fault do not wait for it, so that the caller's clients keep running.
    """

    def __init__(self, count: int = 3, *sysctls: str) -> None:
        self.numbers, self.sysctls = tuple(range(1, count + 1)), sysctls
        self.hardware: dict[bytes, int] = {}
        add_switch(f"{CLIENT}/24")
        for node in self.numbers:
            self.add(node)

    @staticmethod
    def address(node: int) -> str:
        return f"10.78.0.{node}"

    def add(self, node: int) -> None:
        add_machine(f"gw{node}", "net.ipv4.conf.all.arp_announce=2", *self.sysctls)
        self.add_interface(node)

    def add_interface(self, node: int) -> None:
        hardware = bytes([2, 0, 0, 0x78, 1, node])
        self.hardware[hardware] = node
        plug_in(f"gw{node}", f"{self.address(node)}/24", options=f"address {hardware.hex(':')}")
        on(f"gw{node}", f"ip route add default via {CLIENT}")

    def replace(self, node: int) -> None:
        """Gives the machine the state of a kernel that has just booted."""
        self.remove_interface(node).wait()
        on(None, f"ip netns delete gw{node}")
        self.add(node)

    def remove_interface(self, node: int) -> subprocess.Popen[bytes]:
        return subprocess.Popen(["ip", "link", "delete", f"to-gw{node}"])

    def cable(self, node: int, state: str) -> subprocess.Popen[bytes]:
        return subprocess.Popen(["ip", "link", "set", f"to-gw{node}", state])

    def pause(self, nodes: Sequence[int], seconds: float, *, only_switch: bool = False) -> float:
        """Freezes the machines and drops their frames, without a loss of carrier. Returns how long that really took.

        Unlike the other faults, this one waits. It starts no program meanwhile, which would prolong the pause.
        """
        frozen = [] if only_switch else [pid for node in nodes for pid in pids(f"gw{node}")]
        ports = [socket.if_nametoindex(f"to-gw{node}") for node in nodes]
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as control:
            began = time.monotonic()
            send_signal(signal.SIGSTOP, frozen)
            set_port_states(control, ports, BR_STATE_DISABLED)
            time.sleep(max(began + seconds - time.monotonic(), 0))
            set_port_states(control, ports, BR_STATE_FORWARDING)
            send_signal(signal.SIGCONT, frozen)
            return time.monotonic() - began

    def block(self, node: int, match: str) -> subprocess.Popen[bytes]:
        """Drops the packets from and to the machine that match an nftables expression."""
        chains = "".join(
            f"chain {hook} {{ type filter hook {hook} device to-gw{node} priority 0; {match} drop; }}\n"
            for hook in ("ingress", "egress")
        )
        return subprocess.Popen(["nft", f"table netdev blocked {{ {chains} }}"])

    def unblock(self) -> None:
        on(None, "nft delete table netdev blocked", check=False)
