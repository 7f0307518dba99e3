"""Upgrades three containers from a released package under the mix of clients, and then maintains their machines."""

import argparse
import contextlib
import json
import re
import tempfile
import time
from pathlib import Path

from lab.checks import check
from lab.mix.driver import Mix
from lab.mix.results import STREAMS, Kind, Outcome, time_of_day
from lab.network import CLIENT, VIP, Network, add_machine, add_switch, addresses_of, enter_namespaces, plug_in
from lab.systemd import Container, skip_unless_root
from lab.waiting import wait_for
from packaged import ACCESS_LOG, Node, example

CLIENTS = "clients"
NEVER_EXCUSED = (Outcome.DUPLICATED, Outcome.CORRUPTED)
RESPONSES_BETWEEN_STEPS = 20


class Site:
    def __init__(self, nodes, mix):
        self.nodes, self.mix, self.problems = nodes, mix, []

    def set_up(self, package, timing):
        for node in self.nodes:
            node.install(package)
            for path in map(Path, self.mix.certificate.files.values()):
                node.machine.put(path, f"/root/{path.name}")
                node.run(f"install -m 640 -g gwnode-keys {path.name} /etc/gwnode")
        first, *others = self.nodes
        join = re.search(r"gwnode join \d.*", first.init(timing))[0]
        for node in others:
            node.run(join)
        gateway = self.mix.gateway_file()
        # The drill requests this path, which the mix's backend does not know.
        gateway["routes"].append({"path": "/", "pathType": "exact", "respond": {"status": 200}})
        first.write("gateway.json5", json.dumps(gateway).replace(str(self.mix.folder), "/etc/gwnode"))
        first.run("""gwnode config apply gateway.json5 --yes
            gwnode consumers add alice; echo value | gwnode secrets set kept""")
        for node in self.nodes:
            self.wait_until_healthy()
            node.add_setting(example("operate/access-log.md", "accessLog:"))
            node.run("systemctl reload gwnode; systemctl enable --now nftables")
        self.wait_until_healthy()

    def wait_until_healthy(self):
        for node in self.nodes:
            node.wait_until("gwnode status")

    def holder(self):
        return wait_for("a holder", lambda: next((n for n in self.nodes if VIP in addresses_of(n.machine.name)), None))

    def data(self):
        return [
            node.run("gwnode config show; gwnode consumers list --format json; gwnode secrets list --format json")
            for node in self.nodes
        ]

    def on_each(self, title, action, is_excused=lambda _: False):
        """Takes the holder whenever it can, so that most steps concern the clients."""
        print(f"\n{title}", flush=True)
        waiting = list(self.nodes)
        self.mix.start()
        while waiting:
            node = holder if (holder := self.holder()) in waiting else waiting[0]
            waiting.remove(node)
            print(time_of_day(time.monotonic()), node.machine.name, "holds" if node is holder else "", flush=True)
            action(node)
            self.wait_until_healthy()
            self.mix.read()
            self.mix.wait_for_responses(Kind.NEW, RESPONSES_BETWEEN_STEPS)
        result = self.mix.finish()
        print(result.table(), flush=True)
        problems = [entry for entry in result.failures if entry.outcome in NEVER_EXCUSED or not is_excused(entry)]
        print(*result.failures, sep="\n", flush=True)
        self.problems += problems


def upgrade(node, package):
    invocation = node.show("InvocationID")
    output = node.install(package)
    is_in_place = "could not take over" not in output and node.show("InvocationID") == invocation
    check(f"{node.machine.name} is upgraded in place", holds=is_in_place)


def maintain(site, options):
    site.set_up(options.released, options.timing)
    data = site.data()
    site.on_each("upgrade", lambda node: upgrade(node, options.package))
    # Only streams outlast moveTimeout, after which a stopping node cuts them.
    site.on_each("reboot", lambda node: node.machine.reboot(), lambda entry: entry.kind in STREAMS)
    site.on_each("reload nftables", lambda node: node.run("systemctl reload nftables"))
    site.on_each("restart networkd", lambda node: node.run("systemctl restart systemd-networkd"))
    site.on_each("rotate the logs", Node.rotate_logs)
    check("all data is there", holds=site.data() == data)
    site.holder().run(f"test $(stat -c %U {ACCESS_LOG}.1) = gwnode")
    print(site.holder().run("gwnode drill --kind kill --count 3 --yes"))
    site.wait_until_healthy()
    site.nodes[0].install(options.released)
    site.wait_until_healthy()
    check("a downgraded node has its data", holds="alice" in site.nodes[0].run("gwnode consumers list"))
    check(f"{len(site.problems)} requests have failed without an excuse", holds=not site.problems)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("package", type=Path)
    parser.add_argument("released", type=Path, help="the package to start with")
    parser.add_argument("--timing", default="cautious")
    options = parser.parse_args()
    skip_unless_root("the rolling upgrade")
    enter_namespaces(or_skip="the rolling upgrade")
    add_switch(f"{CLIENT}/24")
    add_machine(CLIENTS)
    plug_in(CLIENTS, "10.78.0.240/24")
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        nodes = [Node(stack.enter_context(Container(f"gw{n}", Network.address(n)))) for n in (1, 2, 3)]
        for node in nodes:
            stack.enter_context(node.showing_journal_on_failure())
        maintain(Site(nodes, Mix(folder, [VIP], CLIENTS)), options)


if __name__ == "__main__":
    main()
