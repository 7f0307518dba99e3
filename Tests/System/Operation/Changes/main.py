"""Makes harmful changes on three nodes, and undoes them. Argument: the binary.

A node that stalls is left out of the probes, so what depends on them is repeated as a dry run.
"""

import json
import os
import pty
import re
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from lab.certificates import make_certificate, openssl
from lab.checks import check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.waiting import TIMEOUT, wait_for
from races import overlapping_changes

NO_QUORUM = 2


class Operator:
    def __init__(self, cluster, gateway):
        self.cluster, self.gateway = cluster, gateway

    def run(self, line, *, answer=None, stdout=subprocess.PIPE, **variables):
        """Repeats a command that meets an election. With `answer`, it runs on a terminal."""

        def attempt():
            keyboard, terminal = pty.openpty()
            with os.fdopen(keyboard, "wb", buffering=0) as keys, os.fdopen(terminal, "rb"):
                keys.write(f"{answer}\n".encode())
                result = subprocess.run(
                    [self.cluster.binary, *line.split(), "--admin", self.cluster.admin(1)],
                    cwd=self.cluster.folder,
                    env=os.environ | {"TMPDIR": str(self.cluster.folder)} | variables,
                    stdin=terminal if answer else subprocess.DEVNULL,
                    stdout=stdout,
                    stderr=terminal if answer else subprocess.PIPE,
                    text=True,
                    timeout=TIMEOUT,
                    check=False,
                )
            return result.returncode != NO_QUORUM and result

        return wait_for(line, attempt)

    def apply(self, keys, options="", **settings):
        self.cluster.write("next.json5", self.gateway | keys)
        return self.run(f"config apply next.json5 {options}", **settings)

    def previews(self, keys, text):
        wait_for(f"a dry run says {text}", lambda: text in self.apply(keys, "--dry-run").stderr)

    def text(self):
        return self.run("config show").stdout


def probes(operator, closed):
    before = operator.text()
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]
        listeners = [*operator.gateway["listeners"], {"name": "new", "port": port}]
        operator.previews({"listeners": listeners}, f"port {port} fails on gw1, gw2, gw3")
    operator.previews({"routes": [{"path": "/", "upstream": closed}]}, "on gw1, gw2, gw3: connect refused")
    root = str(operator.cluster.folder / "missing")
    operator.previews({"routes": [{"path": "/", "files": {"root": root}}]}, f"{root} fails on gw1, gw2, gw3")
    check("dry runs change nothing", holds=operator.text() == before)


def confirmation_and_rollback(operator, backend):
    before, empty = operator.text(), {"routes": [], "upstreams": []}
    operator.run(f"backend disable app {backend}")
    refused = [
        operator.apply(empty, "--strict"),
        operator.apply(empty, GWNODE_STRICT="1"),
        operator.apply(empty, answer="n"),
    ]
    check("strict mode and a no fail", holds=[result.returncode for result in refused] == [1, 1, 1])
    check("they name the harm", holds="refused: this removes host shop.test" in refused[0].stderr)
    check("they change nothing", holds=operator.text() == before)
    for options, answer in [("", None), ("--strict --yes", None), ("", "y")]:
        revision = json.loads(operator.run("config history --format json").stdout)["revisions"][0]["revision"]
        output = operator.apply(empty, options, answer=answer).stdout
        check(
            "the change is made, with one line of output", holds=operator.text() != before and output.count("\n") == 1
        )
        operator.run(f"config rollback {revision}")
    check("a rollback restores the mode", holds="disabled" in operator.run("backend list").stdout)


def editing(operator):
    operator.run("config edit", VISUAL="sed -i s/hello/welcome/")
    check("an edit is applied", holds="welcome" in operator.text())
    kept = re.search(r"config apply (\S+)`", operator.run("config edit", VISUAL="true").stderr)
    check("the file outlives an editor that only opens a window", holds=Path(kept[1]).exists())
    colleague = f"{operator.cluster.binary} config apply gateway.json5 --admin {operator.cluster.admin(1)}"
    for editor in ["sed -i s/routes/mine/", f"until {colleague}; do :; done; sed -i s/welcome/mine/"]:
        kept = re.search(r"kept in (\S+);", operator.run("config edit", VISUAL=editor).stderr)
        check("an error or a conflict keeps the edit", holds="mine" in Path(kept[1]).read_text())
        check("and does not apply it", holds="mine" not in operator.text())


def certificates(operator, port, closed):
    for host in "shop.test", "blog.test":
        make_certificate(operator.cluster.folder, host, f"DNS:{host}").bundle()
    operator.run("certificates add shop shop.test.pem")
    listener = {"name": "tls", "port": port, "addresses": ["127.0.0.1"], "tls": {"certificates": ["shop"]}}
    operator.apply({"listeners": [*operator.gateway["listeners"], listener]})
    web = {"name": "plain", "port": closed, "addresses": ["127.0.0.1"], "redirectTo": "tls"}
    loop = {"path": "/", "upstream": f"127.0.0.1:{closed}", "rewrite": {"replacePrefix": "/a"}}
    listeners = [*operator.gateway["listeners"], listener, web]
    operator.previews({"listeners": listeners, "routes": [loop]}, "it is the gateway itself")
    replace = "certificates add shop blog.test.pem"
    wait_for("another site's certificate is refused", lambda: operator.run(f"{replace} --dry-run").returncode == 1)
    operator.run(f"{replace} --yes")
    check("--yes replaces it", holds="blog.test" in operator.run("certificates list").stdout)

    def restores():
        operator.run("certificates restore shop --strict")
        return "shop.test" in operator.run("certificates list").stdout

    wait_for("the certificate is restored", restores)


def worse_certificates(operator):
    folder, name = operator.cluster.folder, "DNS:shop.test"
    root = make_certificate(folder, "root")
    middle = make_certificate(folder, "middle", issuer=root)
    make_certificate(folder, "rekeyed", subject="/CN=middle", issuer=root)
    signer = ["-CA", root.path, "-CAkey", root.key]
    expiring = openssl("req", "-x509", "-key", middle.key, "-subj", "/CN=middle", *signer, "-days", "1")
    (folder / "expiring.crt").write_bytes(expiring)
    make_certificate(folder, "good", name, issuer=middle)
    make_certificate(folder, "client", name, issuer=middle, extensions=["extendedKeyUsage=clientAuth"])
    make_certificate(folder, "bare", subject="/CN=shop.test", issuer=middle)
    make_certificate(folder, "short", name, issuer=middle, days=2)
    operator.run("certificates add shop good.crt middle.crt good.key --yes")
    for leaf, issuer, harm in [
        ("client", "middle", "refused: .* not meant for servers"),
        ("bare", "middle", "refused: .* no subject alternative name"),
        ("short", "middle", "warning: .* before the present one"),
        ("good", "expiring", "warning: .* expires soon"),
        ("good", "rekeyed", "refused: .* lacks an intermediate"),
    ]:
        line = f"certificates add shop {leaf}.crt {issuer}.crt {leaf}.key --dry-run"
        wait_for(f"a review says {harm}", lambda line=line, harm=harm: re.search(harm, operator.run(line).stderr))


def an_intermediate_limits_the_expiry(operator):
    operator.run("certificates add shop good.crt expiring.crt good.key --yes")

    def expires_within_a_day():
        metrics = operator.cluster.get(1, "/metrics").decode()
        times = re.findall(r"^gwnode_certificate_expiration_timestamp_seconds.* (\S+)$", metrics, re.MULTILINE)
        return min(map(float, times)) <= time.time() + 24 * 3600

    wait_for("the metric has the intermediate's expiry", expires_within_a_day)


def the_idle_side_of_a_split_can_be_emptied(operator):
    with socket.create_server(("127.0.0.1", 0)) as blue, socket.create_server(("127.0.0.1", 0)) as green:
        backends = {"blue": f"127.0.0.1:{blue.getsockname()[1]}", "green": f"127.0.0.1:{green.getsockname()[1]}"}
        split = [{"upstream": "blue", "weight": 100}, {"upstream": "green", "weight": 0}]
        upstreams = [{"name": name, "backends": [address]} for name, address in backends.items()]
        operator.apply({"routes": [{"path": "/", "split": split}], "upstreams": upstreams}, "--yes")
        wait_for("healthy backends", lambda: operator.run("backend list").stdout.split().count("up") == len(backends))
        codes = {name: operator.run(f"backend drain {backends[name]}").returncode for name in backends}
        check(f"a script drains only the idle side: {codes}", holds=codes == {"blue": 1, "green": 0})
        for options, answer in [("--yes", None), ("", "y")]:
            result = operator.run(f"backend drain {backends['blue']} {options}", answer=answer)
            check("a confirmation drains the last backend", holds="is draining" in result.stdout)
            operator.run(f"backend enable {backends['blue']}")


def with_a_dead_node(operator, closed):
    operator.cluster.kill(3)
    operator.previews({"routes": [{"path": "/", "upstream": closed}]}, "not tried on gw3 (unreachable)")
    drain = "node drain gw2 --dry-run"
    refusal = "refused: switching gw2 off would end the quorum: gw3 is down"
    wait_for("a drain is refused", lambda: refusal in operator.run(drain).stderr)
    force = ["force-new-cluster", "--config", "gw3.json5"]
    wait_for("a recovery is refused", lambda: "has a quorum" in operator.cluster.execute(*force, via=[]).stderr)


def main(binary):
    web, tls, *ports = free_ports(7)
    first, second, *own = [f"127.0.0.1:{port}" for port in ports]
    gateway = {
        "listeners": [{"name": "web", "port": web}],
        "routes": [{"host": "shop.test", "path": "/", "respond": {"body": "hello"}}],
        "upstreams": [{"name": "app", "backends": [first, second]}],
    }
    with tempfile.TemporaryDirectory() as folder, Cluster(binary, Path(folder)) as cluster:
        cluster.write("gateway.json5", gateway)
        cluster.configure([{"web": address} for address in own], tls=True, timing="cautious")
        cluster.start(1, 2, 3)
        cluster.wait_for_leader()
        operator = Operator(cluster, gateway)
        wait_for("the first configuration", operator.text)
        probes(operator, first)
        confirmation_and_rollback(operator, first)
        editing(operator)
        certificates(operator, tls, ports[0])
        worse_certificates(operator)
        an_intermediate_limits_the_expiry(operator)
        the_idle_side_of_a_split_can_be_emptied(operator)
        with Path("/dev/full").open("w") as full:
            check("lost output fails", holds=operator.run("config show", stdout=full).returncode == 1)
        overlapping_changes(cluster)
        with_a_dead_node(operator, first)


if __name__ == "__main__":
    main(sys.argv[1])
