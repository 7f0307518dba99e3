"""What each machine has of its own: a second interface, an address hook, a check program and node settings.

Neighbouring machines differ in the name of that interface, their I/O engine and their number of workers.
"""

import json
from pathlib import Path

from lab import second_network
from lab.machines import Machine
from lab.network import Network, addresses_of, on

HOOK_ROUTE = "10.99.0.0/24"


def second_link(number):
    return f"lan{number}"


class TwoNetworks(Network):
    def __init__(self, count):
        second_network.add_switch()
        super().__init__(count)

    def add(self, node):
        super().add(node)
        second_network.plug_in(f"gw{node}", second_link(node), f"10.80.0.{node}/24")
        on(f"gw{node}", f"ip route add default via {second_network.CLIENT} metric 100")

    def replace(self, node):
        on(None, f"ip link delete {second_network.port(f'gw{node}')}")
        super().replace(node)


class EquippedMachine(Machine):
    def __init__(self, number, network, folder, program):
        super().__init__(number, network, folder, program)
        self.second_link, self.workers = second_link(number), 1 + number % 2
        self.engine = "auto" if number % 2 else "epoll"
        self.hook_calls = folder / f"{self}-hook-calls"
        self.hook_calls.touch()
        # The check program fails while this file exists.
        self.failure_marker = folder / f"{self}-fails"
        hook = f"""
            echo "$2 $1" >> {self.hook_calls}
            [ "$*" != "held {second_network.VIP}" ] || ip route replace {HOOK_ROUTE} dev {self.second_link} src "$2"
        """
        settings = {
            "addressHook": self.add_script("hook", hook),
            "checks": {"local": self.add_script("check", f"[ ! -e {self.failure_marker} ]")},
            "engine": self.engine,
            "workers": self.workers,
        }
        lines = [f"// The settings of {self}.", *(f"{key}: {json.dumps(value)}," for key, value in settings.items())]
        self.own_settings = "".join(f"    {line}\n" for line in lines)

    def add_script(self, name, text):
        path = self.program.with_name(name)
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)
        return {"path": str(path)}

    def power_off(self):
        on(None, f"ip link set {second_network.port(self.name)} down")
        super().power_off()

    @property
    def holds_second_address(self):
        return second_network.VIP in addresses_of(self.name, self.second_link)

    def deviations(self, addresses):
        """Yields each way in which a running gateway does not follow this machine's settings."""
        if self.own_settings not in self.node_file.read_text():
            yield f"the node file of {self} has lost its own settings"
        threads = [path.read_text() for path in Path(f"/proc/{self.gateway}/task").glob("*/comm")]
        if (workers := len({name for name in threads if name.startswith("worker-")})) != self.workers:
            yield f"{self} has {workers} workers, not {self.workers}"
        held = (addresses_of(self.name) | addresses_of(self.name, self.second_link)) & set(addresses)
        last_calls = dict(line.split() for line in self.hook_calls.read_text().splitlines())
        if held != {address for address in addresses if last_calls.get(address) == "held"}:
            yield f"{self} holds {held}, but its hook has last heard {last_calls}"
        if self.holds_second_address and not on(self.name, f"ip route show {HOOK_ROUTE}"):
            yield f"{self} holds {second_network.VIP} without the route of its hook"
