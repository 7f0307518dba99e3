"""Three machines that each have their own files, and the ways in which one of them can differ from the others."""

import contextlib
import http.client
import json
import shutil
import socket
import ssl
import tempfile
from pathlib import Path

from lab.certificates import make_certificate
from lab.machines import Machine
from lab.network import CLIENT, SWITCH, VIP, Network, bring_up, on
from lab.process import spawn

HOST, ROUTER, BACKEND = "shop.test", "10.78.0.253", f"{CLIENT}:9000"
# This address is outside the machines' network, so responses to it need their router.
REMOTE_CLIENT = "10.99.0.1"
VIP6 = "fd78::100"


class Site:
    def __init__(self, binary, timing="cautious"):
        folder = Path(tempfile.mkdtemp(dir="/run"))
        program = Path(shutil.copy(binary, folder / "gwnode"))
        network = Network(3)
        bring_up(None, SWITCH, f"{ROUTER}/24", "fd78::fe/64")
        bring_up(None, "lo", f"{REMOTE_CLIENT}/32")
        spawn([program, "demo-backend", "--listen", BACKEND, "--name", "app"], folder / "backend.log")
        self.files, self.certificate = folder / "files", make_certificate(folder, HOST, f"DNS:{HOST}")
        for name in ("www/site", "certificates"):
            (self.files / name).mkdir(parents=True)
        (self.files / "www/site/index.html").write_text("hello")
        (self.files / "hook").write_text('#!/bin/sh\necho "$1" > "$0-$2"\n')
        (self.files / "hook").chmod(0o755)
        shutil.copy(self.certificate.bundle(), self.files / "certificates/shop.pem")
        shutil.copy(make_certificate(folder, "other", "DNS:other.test").bundle(), self.files / "certificates")
        self.machines = [Machine(number, network, folder, program) for number in network.numbers]
        first, *others = self.machines
        self.set_up(first, "init", "--address", VIP, "--timing", timing)
        for machine in others:
            self.set_up(machine, "join", first.address, first.new_token())
        self.apply()

    def apply(self, **changes):
        path = self.files.with_name("gateway.json5")
        path.write_text(json.dumps(self.gateway_file() | changes))
        self.machines[0].require("config", "apply", path, "--yes")

    def set_up(self, machine, *words):
        on(machine.name, f"ip route replace default via {ROUTER}")
        add_ipv6_address(machine)
        own = shutil.copytree(self.files, machine.disk / "files")
        machine.wrapper = ["unshare", "--mount", "sh", "-c", f'mount --bind {own} {self.files} && exec "$@"', "-"]
        machine.own_settings = f'fileRoots: ["{self.files}/www"], addressHook: {{ path: "{own}/hook" }},'
        machine.set_up(*words)

    def gateway_file(self):
        return {
            "virtualAddresses": [VIP, VIP6],
            "listeners": [{"name": "tls", "port": 443, "tls": {"certificateDirectory": f"{self.files}/certificates"}}],
            "routes": [
                {"host": HOST, "path": "/", "files": f"{self.files}/www/site"},
                {"host": HOST, "path": "/app", "upstream": "app"},
            ],
            "upstreams": [{"name": "app", "backends": [BACKEND]}],
        }

    def responds(self, address, source, path):
        context = ssl.create_default_context(cafile=self.certificate.path)
        with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(HOST)) as connection:
            plain = socket.create_connection((address, 443), 2, (source, 0))
            connection.sock = context.wrap_socket(plain, server_hostname=HOST)
            connection.request("GET", path)
            return connection.getresponse().status == 200
        return False

    def is_served(self):
        return self.responds(VIP, REMOTE_CLIENT, "/") and self.responds(VIP6, "::", "/app")


def add_ipv6_address(machine):
    bring_up(machine.name, "eth0", f"fd78::{machine.number}/64")


@contextlib.contextmanager
def firewall(namespace, hook, rule, table="inet own"):
    on(namespace, "nft -f -", f"table {table} {{ chain own {{ type filter hook {hook} priority 0; {rule}; }}; }}")
    yield
    on(namespace, f"nft delete table {table}")


@contextlib.contextmanager
def without_router(machine):
    with firewall(None, "output", f"arp saddr ip {ROUTER} arp daddr ip {machine.address} drop", f"arp {machine}"):
        on(machine.name, f"ip neighbour flush {ROUTER}")
        yield


@contextlib.contextmanager
def missing(machine, name):
    moved = (machine.disk / "files" / name).rename(machine.disk / "moved")
    yield
    moved.rename(machine.disk / "files" / name)


@contextlib.contextmanager
def without_ipv6(machine):
    on(machine.name, "sysctl -qw net.ipv6.conf.eth0.disable_ipv6=1")
    yield
    on(machine.name, "sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0")
    add_ipv6_address(machine)


FAULTS = {
    "host-without-certificate": lambda machine: missing(machine, "certificates/shop.pem"),
    "missing-file-root": lambda machine: missing(machine, "www/site"),
    "blocked-port": lambda machine: firewall(machine.name, "input", "tcp dport 443 drop"),
    "unreachable-router": without_router,
    "unreachable-upstream": lambda machine: firewall(machine.name, "output", "tcp dport 9000 reject with tcp reset"),
    "unusable-interface": without_ipv6,
}
