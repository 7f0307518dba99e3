"""The cluster as its operator knows it, and the checks of what it has promised."""

import contextlib
import http.client
import itertools
import json
import re
import time
from pathlib import Path

import needs
from lab import second_network
from lab.checks import CheckError
from lab.mix.messages import HTTP_PORT, Request
from lab.mix.results import TIMEOUT_SECONDS, Kind, time_of_day
from lab.network import VIP, addresses_of, on
from lab.troubles.disks import Storage
from lab.waiting import WaitError, wait_for

SPREAD_ADDRESSES = [VIP, "10.78.0.101"]
# This covers the slowest timing, and a holder that hands over because it reaches no backend.
FAILOVER_SECONDS = 20
# What a node may use beyond twice the most that any node used at the first look.
GROWTH = {"descriptors": 50, "megabytes of memory": 30, "megabytes on disk": 30, "words in nftables": 200}


def ask(address, path, headers=None, timeout=TIMEOUT_SECONDS):
    """Returns the status and the body of a response, or 0 and the error."""
    with contextlib.closing(http.client.HTTPConnection(address, HTTP_PORT, timeout=timeout)) as connection:
        try:
            connection.request("GET", path, headers=headers or {})
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace").strip()
        except (OSError, http.client.HTTPException) as error:
            return 0, repr(error)


def usage(machine):
    process = Path("/proc", str(machine.gateway))
    return {
        "descriptors": len(list((process / "fd").iterdir())),
        "megabytes of memory": int(re.search(r"RssAnon:\s+(\d+)", (process / "status").read_text())[1]) >> 10,
        "megabytes on disk": int(on(None, f"du -sm --exclude=previous {machine.data}", check=False).split()[0]),
        "words in nftables": len(on(machine.name, "nft list ruleset").split()),
    }


class Service:
    def __init__(self, machines, mix, dice, options, *, holds):
        self.machines, self.mix, self.dice, self.holds = machines, mix, dice, holds
        self.timing, self.keeps_going, self.findings = options.timing, options.keep_going, []
        self.storage = Storage(mix.folder)
        for machine in machines:
            machine.environment = self.storage.environment
        self.members = []
        # The machine that `needs.ADDRESS` prefers, once that address exists.
        self.preferred = None
        self.addresses = [*mix.addresses, second_network.VIP]
        # The machines that a fault affects. Nothing is expected of them.
        self.affected = set()
        self.counter = itertools.count(1)
        self.acknowledged = 0
        self.valid_keys, self.revoked_keys = {}, {}
        self.first_usage = None
        # A release that is about to be upgraded does not wait until a change is in force.
        self.awaits_upgrade = bool(options.released)

    @staticmethod
    def say(text):
        print(f"{time_of_day(time.monotonic())} {text}", flush=True)

    def fail(self, finding):
        """Reports a broken promise after which the test can go on."""
        if not self.keeps_going:
            raise CheckError(finding)
        self.findings.append(finding)
        self.say(f"FOUND: {finding}")

    def check_exits(self):
        for machine in self.machines:
            machine.exits.check()

    def holders(self):
        """Spread addresses also depend on the leader, which lends them."""
        holders = {machine for machine in self.members if addresses_of(machine.name) & set(self.mix.addresses)}
        if len(self.mix.addresses) > 1:
            status = self.status()
            holders |= {
                self.member(node["name"]) for node in status.get("nodes", []) if node["id"] == status.get("leader")
            }
        return holders

    def voters(self):
        return {self.member(node["name"]) for node in self.status().get("nodes", []) if node["member"] == "voter"}

    @property
    def sound(self):
        return [machine for machine in self.members if machine not in self.affected]

    def any_node(self):
        return self.dice.choice(self.sound or self.members)

    def member(self, name_or_address):
        return next(machine for machine in self.machines if name_or_address in (machine.name, machine.address))

    def status(self):
        """Returns the status of the best informed node that no fault affects."""
        statuses = [status for machine in self.sound or self.members if (status := machine.status())]
        return max(statuses, key=lambda status: (status["quorum"], status["term"]), default={})

    def tolerates_a_failure(self):
        """Releases do not say so, but a healthy cluster of several voters suggests it."""
        status = self.status()
        if "failover" in status:
            return status["failover"]["toleratedFailures"] > 0
        return status.get("isHealthy") and sum(node["member"] == "voter" for node in status["nodes"]) > 1

    def write_gateway_file(self, generation, *, holds):
        gateway = self.mix.gateway_file() | {"spreadVirtualAddresses": len(self.mix.addresses) > 1}
        gateway |= {"withoutQuorum": "hold"} if holds else {}
        gateway["virtualAddresses"] = self.addresses
        if self.preferred:
            needs.add_to(gateway, self.preferred)
        gateway["routes"] += [
            {"path": "/generation", "respond": {"body": str(generation)}},
            {"path": "/private", "auth": "key", "respond": {}},
            # A node needs a moment for this many routes, in which a command must not report success.
            *({"path": f"/{generation}/{number}", "respond": {}} for number in range(300)),
        ]
        path = self.mix.folder / "gateway.json5"
        path.write_text(json.dumps(gateway))
        return path

    def is_served(self):
        path = Request(Kind.QUICK_HTTP1, f"probe-{next(self.counter)}").path
        return all(ask(address, path, timeout=1)[0] == 200 for address in self.addresses)

    def wait_until_served(self, promise):
        try:
            wait_for("a response", self.is_served, FAILOVER_SECONDS)
        except WaitError:
            self.fail(f"{promise}, but clients are not served")

    def missing_changes(self, addresses):
        """Yields each response that is not the one that the acknowledged changes demand."""
        for address in addresses:
            status, body = ask(address, "/generation")
            # A change whose command has failed may still have taken effect.
            if status != 200 or not body.isdigit() or int(body) < self.acknowledged:
                yield f"{address} responds with {status} {body}, but generation {self.acknowledged} was acknowledged"
            for keys, expected in ((self.valid_keys, 200), (self.revoked_keys, 401)):
                for name in list(keys)[-3:]:
                    status, body = ask(address, "/private", {"apikey": keys[name]})
                    if status != expected:
                        yield f"{address} responds to the key of {name} with {status} {body}, not with {expected}"

    def check_changes(self, addresses):
        for finding in self.missing_changes(addresses):
            self.fail(finding)

    @property
    def gateway_addresses(self):
        return [machine.address for machine in self.sound if not machine.is_witness]

    def deviations(self):
        gateways = [machine for machine in self.members if not machine.is_witness]
        if len(holders := [machine for machine in gateways if machine.holds_second_address]) != 1:
            yield f"{second_network.VIP} is on the second interfaces of {holders}"
        for machine in gateways:
            yield from machine.deviations([*self.addresses, needs.ADDRESS])

    def check_machines(self):
        """A hook runs some time after a move, and a thread may end while the threads are read."""
        try:
            wait_for("the machines", lambda: not any(self.deviations()), FAILOVER_SECONDS, ignoring=(OSError,))
        except WaitError:
            self.fail("\n".join(["the machines do not follow their settings:", *self.deviations()]))

    def check_status_is_honest(self):
        """The status may lag behind the clients by the time that a failover takes."""
        with contextlib.suppress(WaitError):
            wait_for(
                "clients or a problem", lambda: self.is_served() or not self.status().get("isHealthy"), FAILOVER_SECONDS
            )
            return
        self.fail("`status` is healthy, but clients are not served")

    def check_usage(self):
        """Call this without clients."""

        def highest():
            usages = [usage(machine) for machine in self.members]
            return {what: max(used[what] for used in usages) for what in GROWTH}

        def excess():
            return {what: used for what, used in highest().items() if used > 2 * self.first_usage[what] + GROWTH[what]}

        self.first_usage = self.first_usage or highest()
        try:
            wait_for("a usage like the first", lambda: not excess(), FAILOVER_SECONDS, interval=1)
        except WaitError:
            self.fail(f"a node has grown from {self.first_usage} to {excess()}")
