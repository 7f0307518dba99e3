"""Boots copies of a machine that have its IP address. Argument: the binary."""

import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.machines import Machine
from lab.network import VIP, Network, add_cable, add_machine, bring_up, enter_namespaces, launcher, on, plug_in
from lab.process import spawn, stop
from lab.waiting import TIMEOUT, wait_for

CLONE = "clone"
REFUSED = 4
NEW_MAC = "02:00:00:78:02:02"


def boot_clone(original: Machine, name: str) -> tuple[subprocess.Popen[bytes], Path]:
    wait_for("the record of the machine", (original.data / "last-machine").exists)
    disk, log = original.folder / name, original.folder / f"{name}.log"
    on(None, f"cp -a {original.disk} {disk}", check=False)
    return spawn([*launcher(CLONE), str(original.program), "run", "--config", str(disk / "node.json5")], log), log


def wait_until_healthy(machines: list[Machine]) -> None:
    wait_for("a healthy cluster", lambda: all(machine.status().get("isHealthy") for machine in machines))


def a_clone_does_not_expel_the_original(machines: list[Machine]) -> None:
    original = machines[1]
    clone, log = boot_clone(original, "connected")
    check("a clone refuses to start", holds=clone.wait(TIMEOUT) == REFUSED)
    check("it names the original's MAC address", holds="02:00:00:78:01:02" in log.read_text())
    original.stop()
    original.start()
    wait_until_healthy(machines)


def a_disconnected_clone_waits(original: Machine) -> None:
    on(None, f"ip link set to-{CLONE} down")
    stopped, stopped_log = boot_clone(original, "stopped")
    clone, log = boot_clone(original, "disconnected")
    wait_for("the clones", lambda: all("waiting for a carrier" in path.read_text() for path in (stopped_log, log)))
    stopped.terminate()
    check("a waiting node can be stopped", holds=stopped.wait(TIMEOUT) == 0)
    on(None, f"ip link set to-{CLONE} up")
    check("a clone that is connected later refuses to start", holds=clone.wait(TIMEOUT) == REFUSED)


def a_clone_without_its_address_does_not_start(original: Machine) -> None:
    """It could bind to the address, and would pass for the original once that comes."""
    on(CLONE, f"ip address del {original.address}/24 dev eth0")
    clone, log = boot_clone(original, "early")
    wait_for("the clone's advice", lambda: "--rejoin" in log.read_text())
    on(CLONE, f"ip address add {original.address}/24 dev eth0")
    check("a clone that gets its address later refuses to start", holds=clone.wait(TIMEOUT) == REFUSED)


def a_node_waits_for_its_address(machines: list[Machine]) -> None:
    late = machines[2]
    late.stop()
    on(late.name, f"ip address del {late.address}/24 dev eth0")
    late.start()
    status = late.status()
    problems = [problem["what"] for problem in status["problems"]]
    expected = [f"{late.name} is waiting for its address {late.address}"]
    check("a node without its address says so", holds=not status["isHealthy"] and problems == expected)
    check("it tells other commands too", holds=expected[0] in late.execute("config", "show").stderr)
    on(late.name, f"ip address add {late.address}/24 dev eth0")
    wait_until_healthy(machines)


def a_node_that_reaches_clients_does_not_wait(original: Machine) -> None:
    """Only the link to its peers has no carrier. An isolated run does not make the clone an original."""
    add_cable(CLONE, "peers", None, "unplugged")
    on(CLONE, f"ip address del {original.address}/24 dev eth0")
    bring_up(CLONE, "peers", f"{original.address}/24")
    clone, log = boot_clone(original, "isolated")
    wait_for("the start", lambda: "serving clients" in log.read_text())
    stop(clone)
    records = [(data / "last-machine").read_text() for data in (original.data, original.folder / "isolated/data")]
    check("a clone without a quorum still names its original", holds=records[0] == records[1])
    on(CLONE, "ip link delete peers")
    on(CLONE, f"ip address add {original.address}/24 dev eth0")


def a_machine_may_get_another_network_card(machines: list[Machine]) -> None:
    original = machines[1]
    original.stop()
    on(original.name, f"ip link set eth0 address {NEW_MAC}")
    original.start()
    wait_for("the new record", lambda: NEW_MAC in (original.data / "last-machine").read_text())
    clone, _ = boot_clone(original, "later")
    check("a clone of the changed machine refuses to start", holds=clone.wait(TIMEOUT) == REFUSED)
    for machine in machines:
        on(machine.name, "ip neighbour flush all")
    wait_until_healthy(machines)


def main() -> None:
    enter_namespaces(or_skip="clones")
    folder = Path(tempfile.mkdtemp(dir="/run"))
    program = Path(shutil.copy(sys.argv[1], folder / "gwnode"))
    network = Network(3)
    first, *others = machines = [Machine(number, network, folder, program) for number in network.numbers]
    first.set_up("init", "--address", VIP, "--timing", "cautious")
    for machine in others:
        machine.set_up("join", first.address, first.new_token())
    wait_until_healthy(machines)
    # The kernel ignores ARP requests, so that the test does not depend on which of the two machines answers first.
    add_machine(CLONE, "net.ipv4.conf.all.arp_ignore=8", "net.ipv4.ip_nonlocal_bind=1")
    plug_in(CLONE, f"{others[0].address}/24")
    a_clone_does_not_expel_the_original(machines)
    a_disconnected_clone_waits(others[0])
    a_clone_without_its_address_does_not_start(others[0])
    a_node_that_reaches_clients_does_not_wait(others[0])
    a_machine_may_get_another_network_card(machines)
    a_node_waits_for_its_address(machines)
    for machine in machines:
        machine.exits.check()


main()
