"""A virtual address for another program, with `needs` and `prefer`."""

from lab.network import addresses_of

ADDRESS = "10.78.0.102"


def add_to(gateway, preferred):
    """Each machine runs its own check program, which ignores the backend's address."""
    entry = {"address": ADDRESS, "needs": ["needed"], "prefer": preferred.name}
    health = {"type": "program", "name": "local", "interval": "500ms", "timeout": "5s"}
    gateway["virtualAddresses"] = [*gateway["virtualAddresses"], entry]
    gateway["upstreams"] += [{"name": "needed", "backends": ["127.0.0.1:1"], "health": health}]


def holder(machines):
    return next((machine for machine in machines if ADDRESS in addresses_of(machine.name)), None)
