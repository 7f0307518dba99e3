"""The network settings of addresses and machines, in clusters that are set up with `init` and `join`."""

import argparse
import contextlib
import http.client
import json
import os
import shutil
import socket
import tempfile
from pathlib import Path

from lab import second_network
from lab.checks import check, skip
from lab.machines import Machine
from lab.network import CLIENT, VIP, Network, addresses_of, enter_namespaces, inside, on
from lab.process import ending_descendants, final_checks
from lab.waiting import wait_for
from main import ask

PUBLIC, PUBLIC6, SIBLING = second_network.VIP, second_network.VIP6, "10.80.0.101"
WEB = {"name": "web", "port": 80}


def on_eth1(*addresses):
    return [{"address": address, "interface": "eth1"} for address in addresses]


def gateway_file(machine, addresses, listeners=()):
    gateway = {
        "virtualAddresses": [VIP, *addresses],
        "withoutQuorum": "hold",
        "listeners": [WEB, *listeners],
        "routes": [{"path": "/", "respond": {"body": "up"}}],
    }
    (path := machine.folder / "gateway.json5").write_text(json.dumps(gateway))
    return path


def apply(machine, addresses, listeners=()):
    machine.require("config", "apply", "--yes", gateway_file(machine, addresses, listeners))


def wait_for_problem(machine, text):
    def mentioning():
        return [problem for problem in machine.status().get("problems", []) if text in json.dumps(problem)]

    return wait_for(f"a problem with {text!r}", mentioning)[0]


def wait_for_failover(machine):
    def is_ready():
        status = machine.status()
        return status.get("isHealthy") and status["failover"]["toleratedFailures"] == 1

    wait_for("a healthy cluster that tolerates a failure", is_ready)


def routes(machine):
    return on(machine.name, "ip route show table all dev eth1")


def wait_until_served(machine, *addresses):
    """The default route leads to the client too, so a response does not prove that the right route exists."""

    def is_served(address):
        client = second_network.CLIENT6 if ":" in address else second_network.CLIENT
        route = on(machine.name, f"ip route get {client}", check=False)
        return address in addresses_of(machine.name, "eth1") and "dev eth1" in route and ask(address, 80) == "up"

    wait_for(f"{addresses} on eth1 of {machine}", lambda: all(map(is_served, addresses)))


def found(machine, *options):
    machine.set_up("init", "--address", VIP, "--timing", "cautious", *options)
    wait_for("a healthy node", lambda: machine.status()["isHealthy"])


def join(machine, via, *options):
    wait_for("a quorum", lambda: via.status().get("quorum"))
    machine.set_up("join", via.address, via.new_token(), "--timeout", "30s", *options)


def check_changes_while_held(machine):
    apply(machine, on_eth1(f"{PUBLIC}/24"))
    wait_for_problem(machine, "eth1 does not exist")
    check("without its interface, an address goes on no other", holds=PUBLIC not in addresses_of(machine.name))
    second_network.plug_in(machine.name, "eth1")
    wait_until_served(machine, PUBLIC)

    apply(machine, [f"{PUBLIC}/24"])
    wait_for("the route on eth0", lambda: "10.80.0.0/24" in on(machine.name, "ip route show dev eth0"))
    check("a held address follows its interface", holds=PUBLIC not in addresses_of(machine.name, "eth1"))
    apply(machine, on_eth1(f"{SIBLING}/23", f"{PUBLIC}/23", f"{PUBLIC6}/64"))
    wait_until_served(machine, SIBLING, PUBLIC, PUBLIC6)
    with socket.create_connection((PUBLIC, 80), timeout=10, source_address=(CLIENT, 0)):
        print("ok: replies can leave by the interface that the address has left")
    apply(machine, on_eth1(f"{PUBLIC}/24", f"{PUBLIC6}/64"))
    wait_for("the end of the wider routes", lambda: "/23" not in routes(machine))
    wait_until_served(machine, PUBLIC, PUBLIC6)
    print("ok: routes follow the prefix lengths, and outlast another address in their network")


def check_repairs(machine):
    on(machine.name, "ip route delete 10.80.0.0/24")
    tables = on(machine.name, "nft list tables").splitlines()
    on(machine.name, "nft -f -", "".join(f"add {table} {{ flags dormant; }}\n" for table in tables))
    wait_until_served(machine, PUBLIC)
    wait_for("active tables", lambda: "dormant" not in on(machine.name, "nft list ruleset"))
    print(f"ok: a deleted route and {len(tables)} dormant tables are repaired")


def check_moves(first, second):
    wait_for_problem(first, "eth1")
    second_network.plug_in(second.name, "eth1")
    for machine in (first, second):
        text = machine.node_file.read_text()
        machine.node_file.write_text(text.replace('"eth0"', f'"eth0", probe: ["{second_network.CLIENT}"]'))
        machine.require("upgrade")
    wait_for_failover(first)
    with contextlib.closing(http.client.HTTPConnection(PUBLIC, timeout=30)) as connection:
        connection.request("GET", "/")
        connection.getresponse().read()
        first.require("leader", "transfer", "--to", second.name)
        wait_until_served(second, PUBLIC, PUBLIC6)
        connection.request("GET", "/")
        check("a connection moves with its address", holds=connection.getresponse().read() == b"up")
    check("the route leaves with the address", holds="10.80.0.0/24" not in routes(first))
    wait_for_failover(first)
    second.kill()
    wait_until_served(first, PUBLIC, PUBLIC6)
    print("ok: a lone holder uses the interface and the prefix length")
    second.start()
    wait_for_failover(first)


def accept_tunnel(server):
    """Health checks connect too, but send nothing."""
    while True:
        connection, _ = server.accept()
        with contextlib.suppress(ConnectionResetError):
            if connection.recv(1):
                return connection
        connection.close()


def check_pulled_cable(first, second):
    with socket.create_server((CLIENT, 0)) as server:
        listener = {"name": "data", "port": server.getsockname()[1], "forwardTo": CLIENT}
        apply(first, on_eth1(f"{PUBLIC}/24", f"{PUBLIC6}/64"), [listener])
        wait_for("the listener", lambda: f":{listener['port']} " in on(first.name, "ss -ltn"))
        with socket.create_connection((VIP, listener["port"]), timeout=30) as client:
            client.sendall(b"1")
            with accept_tunnel(server) as backend:
                on(None, f"ip link set {second_network.port(first.name)} down")
                wait_until_served(second, PUBLIC, PUBLIC6)
                backend.sendall(b"2")
                check("a pulled cable costs the other network no tunnel", holds=client.recv(1) == b"2")
    on(None, f"ip link set {second_network.port(first.name)} up")
    apply(second, on_eth1(f"{PUBLIC}/24", f"{PUBLIC6}/64"))
    wait_for_failover(first)
    second.require("leader", "transfer", "--to", first.name)
    wait_until_served(first, PUBLIC, PUBLIC6)


def check_renumbering(first, second):
    """These are the manual's steps for one of two voters."""
    old, new = second.address, "10.78.0.22"
    first.require("members", "demote", second.name)
    commands = f"address delete {old}/24 dev eth0\naddress add {new}/24 dev eth0\nroute add default via {CLIENT}\n"
    on(second.name, "ip -batch -", commands)
    check("a renumbered node advises --rejoin", holds=old in wait_for_problem(second, "--rejoin")["what"])
    words = ["join", first.address, first.new_token(), "--rejoin", "--directory", second.disk]
    check("--rejoin fails while it cannot stop the node", holds=second.execute(*words, is_local=False).returncode != 0)
    second.stop()
    wait_for_problem(first, f"{second.name} is unreachable")
    before = second.node_file.read_text()
    join(second, first, "--rejoin")
    expected = before.replace(f"{old}:", f"{new}:").replace("id: 2", "id: 3")
    check("only the ID and the address change in the node file", holds=second.node_file.read_text() == expected)
    wait_for_failover(first)


def check_interfaces(first, second):
    second.own_settings = f'// Ours.\nfileRoots: ["/srv"],\nlisten: {{ web: "{second.address}:80" }},\n'
    found(first)
    check_changes_while_held(first)
    check_repairs(first)
    join(second, first)
    check_moves(first, second)
    check_pulled_cable(first, second)
    check_renumbering(first, second)


def check_recovery_from_witness(gateway, witness):
    found(gateway)
    join(witness, gateway, "--witness")
    wait_for("the configuration on the witness", lambda: witness.execute("config", "show", "--stale").returncode == 0)
    wait_for("the key on the witness", (witness.data / "encryption.key").exists)
    witness.stop()
    gateway.stop()
    gateway.erase()
    witness.require("force-new-cluster", "--yes")
    witness.start()
    join(gateway, witness)
    wait_for("a response", lambda: ask(VIP, 80))
    print("ok: the first gateway that joins a witness serves")

    witness.stop()
    gateway.stop()
    on(witness.name, f"ip address add {VIP}/32 dev eth0")
    refusal = gateway.execute("force-new-cluster", "--yes").stderr
    check("no cluster is forced onto an address that is in use", holds=f"{VIP} is in use" in refusal)
    gateway.require("force-new-cluster", "--yes", "--ignore-conflicts")
    on(witness.name, f"ip address del {VIP}/32 dev eth0")


def check_listeners(machine, _):
    machine.own_settings = f'listen: {{ data: "{machine.address}:10000" }},\n'
    found(machine)
    large = {"name": "data", "port": "10000-11399", "forwardTo": CLIENT}
    result = machine.execute("config", "apply", "--yes", gateway_file(machine, ["10.78.0.101"], [large]))
    check("a range beyond the limit of sockets gets a warning", holds="at most 4096" in result.stderr)
    wait_for_problem(machine, "at most 4096 sockets")
    wait_for("port 80", lambda: ask(VIP, 80) == "up")

    server = socket.create_server((CLIENT, 0))
    with server, inside(machine.name, lambda: socket.create_connection(server.getsockname())) as outgoing:
        port = outgoing.getsockname()[1]
        stray = {"name": "stray", "port": 81, "addresses": ["10.78.0.77"]}
        apply(machine, [], [{"name": "high", "port": port}, stray])
        command = wait_for_problem(machine, "ip_local_reserved_ports")["command"]
        check("the advice shows the connection that has a port", holds=f":{port}" in on(machine.name, "sh", command))
    wait_for_problem(machine, "10.78.0.77")
    print("ok: a listener on nobody's address is reported")


@contextlib.contextmanager
def new_machines(numbers, network, program):
    machines = [Machine(number, network, program.parent, program) for number in numbers]
    final_checks.extend(machine.exits.check for machine in machines)
    try:
        with ending_descendants():
            try:
                yield machines
            except AssertionError as error:
                for machine in machines:
                    machine.exits.read_log()
                    error.add_note("\n".join([*machine.exits.tail, machine.execute("status").stdout]))
                raise
    finally:
        for machine in machines:
            network.cable(machine.number, "down").wait()
            on(None, f"umount --lazy {machine.disk}")


def main():
    checks = {"interfaces": check_interfaces, "witness": check_recovery_from_witness, "listeners": check_listeners}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--only", choices=checks, action="append")
    options = parser.parse_args()
    if os.geteuid() != 0:
        skip("networks", "needs root")
        return
    enter_namespaces(or_skip="networks")
    network = Network(2 * len(checks))
    second_network.add_switch()
    with tempfile.TemporaryDirectory() as folder:
        program = Path(shutil.copy(options.binary, f"{folder}/gwnode"))
        for index, name in enumerate(options.only or checks):
            with new_machines([2 * index + 1, 2 * index + 2], network, program) as machines:
                checks[name](*machines)


if __name__ == "__main__":
    main()
