"""Three nodes get certificates by dns-01 from Pebble through Knot; exit 1 unless all goes as the manual says.

With --authoritative the nodes find the name servers themselves. That needs port 53, and so a network of its own.
"""

import contextlib
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from gateway import NODES, TIMEOUT, Gateway, address
from lab.checks import CheckError, check
from lab.knot import ENVIRONMENT, KEY, KEY_NAME, Knot
from lab.pebble import Authority
from lab.ports import free_ports
from lab.waiting import wait_for

ZONE = "example.test"
DELEGATED = f"_acme-challenge.app.{ZONE}"
RECORDS = """
@ NS ns1
@ NS ns2
ns1 A 127.0.0.51
ns2 A 127.0.0.52
ns3 A 127.0.0.53
_acme-challenge TXT foreign
_acme-challenge.shop CNAME challenges
_acme-challenge.app NS ns3
*.wild CNAME web.elsewhere.test.
"""
FOREIGN = [(f"_acme-challenge.{ZONE}.", "foreign")]
LIFETIME = 86400


class Lab(contextlib.ExitStack):
    """Pebble, which asks only `asked`, and three nodes that are not started yet."""

    def __init__(self, binary: str, folder: Path, asked: Knot, **settings: object) -> None:
        super().__init__()
        http, https = free_ports(2)
        self.authority = Authority(folder, http, https, address(1), LIFETIME, name_server=asked.address)
        self.callback(self.authority.close)
        self.cluster = self.enter_context(Gateway(binary, folder, http, https, tls=True, **settings))
        self.acme = {
            "directory": f"https://127.0.0.1:{self.authority.port}/dir",
            "authority": str(folder / "pebble.crt"),
        }

    def write_gateway_file(self, names: list[str], dns: object) -> None:
        self.cluster.write_gateway_file(self.acme | {"names": names, "dns": dns}, has_http=False)

    def apply(self, names: list[str], dns: object) -> None:
        self.write_gateway_file(names, dns)
        self.cluster.check_output("config", "apply", "--yes", "gateway.json5", "--config", "gw1.json5", via=[])


def survive_leader(binary: str, folder: Path, *, is_authoritative: bool) -> None:
    """The secondary starts only after the leader is killed, so the leader cannot finish before that."""
    first, second = (53, 53) if is_authoritative else free_ports(2)
    primary = Knot(folder / "primary", "127.0.0.51", first, {ZONE: RECORDS})
    secondary = Knot(folder / "secondary", "127.0.0.52", second, {ZONE: None})
    dns: dict[str, Any] = {"server": primary.address, "keyName": KEY_NAME, "key": KEY}
    if not is_authoritative:
        dns["checkServers"] = [primary.address, secondary.address]
    names = [f"*.{ZONE}", ZONE]
    with Lab(binary, folder, secondary, nameServers=[primary.address]) as lab:
        cluster = lab.cluster
        lab.callback(primary.close)
        lab.callback(secondary.close)
        primary.start(secondary=secondary)
        lab.write_gateway_file(names, dns)
        cluster.start(*NODES)
        wait_for("a record", lambda: len(primary.texts(ZONE)) > len(FOREIGN), TIMEOUT)
        leader = cluster.wait_for_leader()
        cluster.kill(leader)
        secondary.start(primary=primary)
        rest = [node for node in NODES if node != leader]
        wildcard = cluster.shared(f"www.{ZONE}", *rest)
        check("one certificate has the wildcard and its apex", holds=cluster.shared(ZONE, *rest) == wildcard)
        wait_for("the removal of the records", lambda: primary.texts(ZONE) == FOREIGN, TIMEOUT)
        check("the next leader removed the records, and only its own", holds=True)
        if not is_authoritative:
            return
        check("it continued the same order", holds=lab.authority.orders == 1)
        cluster.start(leader)
        cluster.wait_until_connected()
        lab.apply([f"*.shop.{ZONE}"], dns | {"key": "d3Jvbmc="})
        wait_for("a problem", lambda: "BADSIG" in str(cluster.status(leader).get("problems")), TIMEOUT)
        check("a wrong key is explained in the status", holds=True)
        command = [binary, "secrets", "set", "tsig", "--config", "gw1.json5"]
        subprocess.run(command, cwd=folder, input=KEY.encode(), capture_output=True, check=True)
        lab.apply([f"*.shop.{ZONE}", f"*.wild.{ZONE}"], dns | {"key": "${secret:tsig}"})
        cluster.shared(f"www.wild.{ZONE}", *NODES)
        cluster.shared(f"www.shop.{ZONE}", *NODES)
        wait_for("the removal of the records", lambda: primary.texts(ZONE) == FOREIGN, TIMEOUT)
        check("a CNAME is followed unless it comes from a wildcard, with the key as a secret", holds=True)


def use_hook(binary: str, folder: Path) -> None:
    """The record's name is a zone of its own on another server."""
    parent = Knot(folder / "parent", "127.0.0.51", 53, {ZONE: RECORDS})
    child = Knot(folder / "child", "127.0.0.53", 53, {DELEGATED: f"@ NS ns3.{ZONE}."})
    knotc = shlex.join(child.control)
    (folder / "hook").write_text(f"""#!/bin/sh -e
PATH={shlex.quote(ENVIRONMENT["PATH"])}
echo "$1 $2" >>{folder}/calls
{knotc} zone-begin {DELEGATED}
case $1 in
present) {knotc} -- zone-set {DELEGATED} "$2" 1 TXT "$3" || true ;;
cleanup) {knotc} -- zone-unset {DELEGATED} "$2" TXT "$3" || true ;;
esac
{knotc} zone-commit {DELEGATED}
""")
    (folder / "hook").chmod(0o755)
    with Lab(binary, folder, child, nameServers=[parent.address], dnsHook={"path": "hook"}) as lab:
        for server in (parent, child):
            lab.callback(server.close)
            server.start()
        lab.write_gateway_file([f"*.app.{ZONE}", f"app.{ZONE}"], "hook")
        lab.cluster.start(*NODES)
        lab.cluster.shared(f"www.app.{ZONE}", *NODES)
        wait_for("the removal of the records", lambda: not child.texts(DELEGATED), TIMEOUT)
        calls = set((folder / "calls").read_text().splitlines())
        check("a hook serves a delegated name", holds=calls == {f"present {DELEGATED}.", f"cleanup {DELEGATED}."})


def main() -> int:
    binary, is_authoritative = sys.argv[1], "--authoritative" in sys.argv
    with tempfile.TemporaryDirectory(prefix="gwnode-dns01-") as name:
        folder = Path(name)
        try:
            (folder / "update").mkdir()
            survive_leader(binary, folder / "update", is_authoritative=is_authoritative)
            if is_authoritative:
                (folder / "hook").mkdir()
                use_hook(binary, folder / "hook")
        except CheckError as error:
            print(f"FAILED: {error}")
            for log in sorted(folder.glob("*/*.log")):
                print(f"--- {log.name}\n" + "\n".join(log.read_text(errors="replace").splitlines()[-40:]))
            return 1
    return 0


sys.exit(main())
