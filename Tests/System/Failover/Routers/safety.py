"""What holds for routed addresses however slow the machine is. The test changes the router's routes itself."""

import re
import signal
import socket
import sys
import tempfile
from pathlib import Path

from clients import is_served
from lab.checks import check
from lab.network import add_cable, bring_up, enter_namespaces, on
from lab.waiting import wait_for
from testbed import ADDRESSES, PORT, Lab


def routed_holder(lab, other_than=None):
    """Waits until a node serves all addresses, and sends them there."""

    def attempt():
        for node in set(lab.announcers(ADDRESSES[0])) - {other_than}:
            lab.route(node)
            if is_served():
                return node
        return None

    return wait_for("a holder", attempt)


def use_second_uplink(node):
    """Connects the clients to the node directly, and routes the addresses over that link."""
    add_cable(None, "direct", f"gw{node}", "eth1")
    for machine, link, host in ((f"gw{node}", "eth1", 11), (None, "direct", 1)):
        bring_up(machine, link, f"10.1.0.{host}/24", f"fd00::{host}/64")
    for address in ADDRESSES:
        on(None, f"ip route add {address} via {'fd00::11' if ':' in address else '10.1.0.11'}")


def accepts(address):
    """A stopped gateway's kernel would still complete the handshake."""
    try:
        socket.create_connection((address, PORT), 0.2).close()
    except OSError as error:
        return isinstance(error, ConnectionRefusedError)
    return True


def hung_machine(lab):
    old = routed_holder(lab)
    lab.signal(f"gw{old}", signal.SIGSTOP)
    for address in ADDRESSES:
        # The kernel must not remove the address, because only the gate is under test.
        on(f"gw{old}", f"ip address replace {address} dev lo")
    routed_holder(lab, other_than=old)
    lab.route(old)
    check("a hung holder accepts nothing from its router", holds=not any(map(accepts, ADDRESSES)))
    use_second_uplink(old)
    check("nor on another uplink", holds=not any(map(accepts, ADDRESSES)))
    on(f"gw{old}", "nft delete table inet gwnode-routed")
    wait_for("a handshake without the gate", lambda: all(map(accepts, ADDRESSES)))
    on(None, "ip link delete direct")
    lab.signal(f"gw{old}", signal.SIGKILL)
    lab.kill(old)
    lab.start(old)
    wait_for("the leftovers' removal", lambda: "forever" not in on(f"gw{old}", "ip address show dev lo scope global"))


def planned_move(lab):
    def attempt():
        old = routed_holder(lab)
        if lab.run("leader", "transfer", via=[old])[0] != 0:
            return False
        is_announced = all(old in lab.announcers(address) for address in ADDRESSES)
        return is_announced and is_served() and lab.status(old).get("leader") not in (None, old)

    wait_for("responses by way of the old holder", attempt)
    print("ok: after a planned move, the old holder keeps its route and clients are served through it")


def stopped_gateway(lab):
    def attempt():
        old = lab.wait_for_leader()
        lab.route(old)
        lab.processes[old].terminate()
        wait_for("the end of Raft", lambda: ":8101 " not in on(f"gw{old}", "ss -Htln"))
        keeps_route = is_served() and all(old in lab.announcers(address) for address in ADDRESSES)
        lab.kill(old)
        lab.start(old)
        return keeps_route

    wait_for("responses by way of a holder that stops", attempt)
    print("ok: so does a holder that stops")


def killed_gateway(lab):
    old = lab.wait_for_leader()
    lab.kill(old)
    wait_for("the withdrawal", lambda: all(old not in lab.announcers(address) for address in ADDRESSES))
    routed_holder(lab, other_than=old)
    print("ok: a killed gateway's addresses are withdrawn, and another node serves them")


def main():
    with tempfile.TemporaryDirectory() as folder, Lab(sys.argv[1], Path(folder)) as lab:
        lab.write_files(timing="cautious", virtualAddress={"provider": "routed", "convergenceTime": "10s"})
        lab.start(*lab.nodes)
        outage = r"outage: gw\d: gw\d has no BGP connection"
        wait_for("a report of the missing daemon", lambda: re.search(outage, lab.run("status")[1]))
        lab.wait_out_switch_to_tls()
        hung_machine(lab)
        planned_move(lab)
        stopped_gateway(lab)
        killed_gateway(lab)


if __name__ == "__main__":
    enter_namespaces(or_skip="routers")
    main()
