"""Situations in which the probes could blame the wrong node, or nobody. Argument: the binary."""

import contextlib
import shutil
import sys
import time
from pathlib import Path

from lab import second_network
from lab.certificates import make_certificate
from lab.checks import check
from lab.network import VIP, bring_up, enter_namespaces, on
from lab.troubles.clocks import WallClock
from lab.waiting import wait_for
from predictions import OBSERVATION_SECONDS, holder, wait_for_prediction
from site_under_test import FAULTS, VIP6, Site, firewall, missing


def roles(site):
    """Returns the holder and the standbys of a healthy cluster."""
    wait_for_prediction(site, "no condition", [], 1)
    first = wait_for("a holder", lambda: holder(site))
    return first, [machine for machine in site.machines if machine is not first]


def check_that_it_keeps_the_address(site, machine, what):
    deadline = time.monotonic() + OBSERVATION_SECONDS
    holders = set()
    while time.monotonic() < deadline:
        holders.add(holder(site) if site.is_served() else None)
    check(what, holds=holders == {machine})


def a_holder_admits_only_clients(site):
    first, _ = roles(site)
    with firewall(first.name, "input", "ip saddr 10.78.0.1-10.78.0.3 tcp dport 443 drop"):
        check_that_it_keeps_the_address(site, first, "clients outweigh probes")


def a_preferred_node_starts_with_a_blocked_port(site):
    first, (_, preferred) = roles(site)
    preferred.stop()
    site.apply(virtualAddresses=[{"address": VIP, "prefer": preferred.name}, VIP6])
    with FAULTS["blocked-port"](preferred):
        preferred.start()
        check_that_it_keeps_the_address(site, first, "no address fails back to a node that was never reached")
        site.apply()


def a_hook_is_repaired_after_a_failover(site):
    first, standbys = roles(site)
    with contextlib.ExitStack() as faults:
        for machine in standbys:
            faults.enter_context(missing(machine, "hook"))
        wait_for_prediction(site, "missing-hook", standbys, 0)
        first.stop()
        successor = wait_for("a successor", lambda: holder(site))
        wait_for("the failed call", lambda: "hook has failed" in successor.execute("status").stdout)
    wait_for("the repeated call", lambda: (successor.disk / f"files/hook-{VIP}").read_text() == "held\n")
    first.start()


def a_certificate_expires_only_by_the_holders_clock(site):
    first, _ = roles(site)
    folder, clock = site.files.parent, WallClock(site.files.with_name("clock"))
    first.stop()
    first.environment = clock.environment
    first.start()
    bundle = make_certificate(folder, "brief", "DNS:brief.test", days=1).bundle()
    copies = [shutil.copy(bundle, machine.disk / "files/certificates") for machine in site.machines]
    wait_for("the transfer", lambda: first.execute("leader", "transfer", "--to", first.name).returncode == 0)
    clock.set(seconds_ahead=2 * 24 * 3600)
    wait_for("a report of the expiry", lambda: "expired" in first.execute("status").stdout, timeout=120)
    check_that_it_keeps_the_address(site, first, "a standby is no better off because its clock is behind")
    clock.set(seconds_ahead=0)
    for copy in copies:
        Path(copy).unlink()


def add_second_network(site):
    second_network.add_switch()
    for machine in site.machines:
        second_network.plug_in(machine.name, "eth1", f"10.80.0.{machine.number}/24")
    site.apply(virtualAddresses=[VIP, VIP6, second_network.VIP])


def both_standbys_are_in_wrong_vlans(site):
    _, standbys = roles(site)
    for machine in standbys:
        on(None, f"ip link set {second_network.port(machine.name)} nomaster")
    wait_for_prediction(site, "separate-link", standbys, 0)
    for machine in standbys:
        on(None, f"ip link set {second_network.port(machine.name)} master {second_network.SWITCH}")


def both_standbys_lose_a_network(site):
    first, standbys = roles(site)
    for machine in standbys:
        on(machine.name, "ip -batch -", "link set eth1 down\naddress flush dev eth1\n")
    check_that_it_keeps_the_address(site, first, "nodes without a network do not blame the one that has it")
    wait_for_prediction(site, "unusable-interface", standbys, 0)
    for machine in standbys:
        bring_up(machine.name, "eth1", f"10.80.0.{machine.number}/24")


def the_holder_loses_an_interface(site):
    first, _ = roles(site)
    on(first.name, "ip link delete eth1")
    wait_for("responses from another node", lambda: site.responds(second_network.VIP, second_network.CLIENT, "/"))


def main():
    enter_namespaces(or_skip="misjudgements")
    site = Site(sys.argv[1])
    a_holder_admits_only_clients(site)
    a_preferred_node_starts_with_a_blocked_port(site)
    a_hook_is_repaired_after_a_failover(site)
    a_certificate_expires_only_by_the_holders_clock(site)
    add_second_network(site)
    both_standbys_are_in_wrong_vlans(site)
    both_standbys_lose_a_network(site)
    the_holder_loses_an_interface(site)
    for machine in site.machines:
        machine.exits.check()


if __name__ == "__main__":
    main()
