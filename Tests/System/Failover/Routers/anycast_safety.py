"""What holds for anycast however slow the machine is. The test changes the router's routes itself."""

import json
import signal
import sys
import tempfile
from pathlib import Path

from clients import is_served
from lab.checks import check
from lab.network import enter_namespaces, on
from lab.waiting import wait_for
from testbed import ADDRESSES, GATEWAY, Lab

ANYCAST = GATEWAY | {"anycast": True}
# A slow machine needs time to send requests between a withdrawal and its end.
ROUTED = {"provider": "routed", "requireBGP": False, "convergenceTime": "3s"}


def apply(lab, gateway):
    lab.write("next.json5", gateway)
    wait_for("a change of the configuration", lambda: lab.run("config", "apply", "--yes", "next.json5")[0] == 0)


def wait_for_announcers(lab, what, nodes):
    wait_for(f"{what}: addresses on {nodes}", lambda: all(lab.announcers(address) == nodes for address in ADDRESSES))
    print(f"ok: {what}", flush=True)


def serves(lab, node):
    lab.route(node)
    return is_served()


def drain(lab):
    def is_served_after_withdrawal():
        lab.run("node", "undrain", "gw3")
        wait_for("gw3's return", lambda: 3 in lab.announcers(ADDRESSES[0]))
        is_drained = lab.run("node", "drain", "--yes", "gw3")[0] == 0
        held = on("gw3", "ip address show dev lo")
        return is_drained and not any(address in held for address in ADDRESSES) and is_served()

    lab.route(3)
    wait_for("responses from a node that has withdrawn", is_served_after_withdrawal)
    wait_for("the end of the withdrawal", lambda: ADDRESSES[0] not in on("gw3", "ip route show table local"))
    wait_for("an undrain", lambda: lab.run("node", "undrain", "gw3")[0] == 0)
    wait_for_announcers(lab, "a drained node withdraws, serves until the route changes, and returns", [1, 2, 3])


def other_provider(lab):
    """Without anycast, gw3 would hold the addresses as the leader."""

    def leads():
        return lab.run("leader", "transfer", "--to", "gw3")[0] == 0 or lab.status(3).get("leader") == 3

    routed = json.loads((lab.folder / "gw3.json5").read_text())
    lab.kill(3)
    lab.write("gw3.json5", routed | {"virtualAddress": {"provider": "netlink", "interface": "eth0"}})
    lab.start(3)
    wait_for("a report of the provider", lambda: "needs the provider" in lab.run("status", "--format", "json")[1])
    wait_for("gw3 as the leader", leads)
    # A leader commits only once it may claim addresses.
    apply(lab, ANYCAST | {"upstreams": []})
    check("a node with another provider holds nothing", holds=ADDRESSES[0] not in on("gw3", "ip address"))
    lab.kill(3)
    lab.write("gw3.json5", routed)


def without_quorum(lab):
    lab.processes[2].send_signal(signal.SIGSTOP)
    wait_for_announcers(lab, "the guard of a hung gateway withdraws, and the last node stays", [1])
    lab.kill(1, 2)
    wait_for_announcers(lab, "the guard of a killed gateway withdraws", [])
    lab.start(1)
    wait_for("responses after a restart without a quorum", lambda: serves(lab, 1))
    wait_for("a status that says so", lambda: "anycast, held by gw1" in lab.run("status", "--stale")[1])
    lab.start(2, 3)
    wait_for_announcers(lab, "a node needs no quorum, also after a restart", [1, 2, 3])


def switch_off(lab):
    def has_fenced_holder():
        holders = lab.announcers(ADDRESSES[0])
        if len(holders) != 1:
            return False
        gated = on(f"gw{holders[0]}", "nft list set inet gwnode-routed virtual4")
        return ADDRESSES[0] in gated and serves(lab, holders[0])

    apply(lab, GATEWAY)
    wait_for("a single holder behind its gate", has_fenced_holder)
    print("ok: without anycast, one node holds the addresses behind its gate")


def main():
    with tempfile.TemporaryDirectory() as folder, Lab(sys.argv[1], Path(folder)) as lab:
        lab.write_files(timing="cautious", virtualAddress=ROUTED)
        lab.start(*lab.nodes)
        wait_for("a holder", lambda: lab.announcers(ADDRESSES[0]))
        lab.wait_out_switch_to_tls()
        apply(lab, ANYCAST)
        wait_for_announcers(lab, "with anycast, every node holds the addresses", [1, 2, 3])
        for node in lab.nodes:
            wait_for(f"responses from gw{node}", lambda node=node: serves(lab, node))
        wait_for("the drill's refusal", lambda: "with anycast none moves" in lab.run("drill")[1])
        drain(lab)
        other_provider(lab)
        without_quorum(lab)
        switch_off(lab)


if __name__ == "__main__":
    enter_namespaces(or_skip="routers")
    main()
