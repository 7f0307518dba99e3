"""Adds HTTPS to the cluster that `gwnode init` makes. It needs a network namespace, for ports 80 and 443.

With --renew, it also tests `certificates renew`, which has to wait a minute after the first orders.
"""

import contextlib
import http.client
import json
import socket
import ssl
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab.certificates import make_certificate, openssl
from lab.checks import check
from lab.pebble import Authority, SerialGate
from lab.ports import accepts
from lab.process import ending_descendants, run, spawn
from lab.waiting import wait_for

ADDRESS = "127.0.0.10"
BACKEND_PORT = 8080
SHOP, BLOG, LATE = HOSTS = ("shop.example.org", "blog.example.org", "late.example.org")
LIFETIME = 90 * 86400


class Operator:
    def __init__(self, binary: str, folder: Path) -> None:
        self.binary, self.folder = binary, folder
        self.node_file = str(folder / "node/node.json5")
        backend = f"127.0.0.1:{BACKEND_PORT}"
        spawn([binary, "demo-backend", "--listen", backend], folder / "backend.log")
        wait_for("the backend", lambda: accepts(BACKEND_PORT))
        run(binary, "init", "--address", ADDRESS, "--to", backend, "--name", "gw1", "--directory", folder / "node")
        spawn([binary, "run", "--config", self.node_file], folder / "gw1.log")
        self.original = wait_for("the gateway file", lambda: self.run("config show").stdout)
        wait_for("port 80", lambda: accepts(80))

    def run(self, command: str) -> subprocess.CompletedProcess[str]:
        return run(self.binary, *command.split(), "--config", self.node_file, check=False)

    def expect(self, command: str, *phrases: str, code: int = 0) -> None:
        result = self.run(command)
        output = result.stdout + result.stderr
        has_all = all(phrase in " ".join(output.split()) for phrase in phrases)
        check(f"`{command}` says {phrases}:\n{output}", holds=has_all and result.returncode == code)

    def edit(self, setting: str, *hosts: str) -> Path:
        """Writes the file of `init` with a top-level setting and a route for each host."""
        routes = "".join(f'{{ host: "{host}", upstream: "app" }}, ' for host in hosts)
        file = self.folder / "gateway.json5"
        file.write_text(self.original.replace("routes: [", f"{setting},\nroutes: [{routes}"))
        return file


def status(host: str, connection: http.client.HTTPConnection | None = None) -> int:
    connection = connection or http.client.HTTPConnection(ADDRESS, timeout=30)
    connection.request("GET", "/", headers={"Host": host})
    response = connection.getresponse()
    response.read()
    return response.status


def certificate(host: str, *options: str) -> str:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    with context.wrap_socket(socket.create_connection((ADDRESS, 443), 30), server_hostname=host) as secured:
        presented = secured.getpeercert(binary_form=True) or b""
    return openssl("x509", "-inform", "DER", "-noout", *options, data=presented).decode()


def follow_to_https(host: str, certified_name: str) -> None:
    first = wait_for("a redirect", lambda: {status(host)} - {200}, 60)
    check(f"{host} is served until it is redirected", holds=first == {308})
    check("and then has its certificate", holds=certified_name in certificate(host, "-ext", "subjectAltName"))


def own_certificate(operator: Operator) -> None:
    own = make_certificate(operator.folder, "own", "DNS:*.example.org")
    operator.expect(f"certificates add own {own.path} {own.key}", 'certificates: ["own"]')
    file = operator.edit('certificates: ["own"], clients: { trustedProxies: ["127.0.0.0/8"] }', SHOP, "example.net")
    operator.expect(f"config apply {file} --strict", "adds listener https", "example.net, so clients stay on plain")
    follow_to_https(SHOP, "*.example.org")
    for host, expected in {ADDRESS: 200, "example.org": 200, "a.b.example.org": 200, "A.Example.org.:80": 308}.items():
        check(f"{host} gets {expected}", holds=status(host) == expected)
    operator.expect("certificates list", f"{SHOP} https own (stored)", "example.net https none; gets the default")
    operator.expect(f"explain https://{SHOP}/", "certificate own (stored)")
    operator.expect("certificates renew own", "certificates add", code=1)
    kept = http.client.HTTPConnection(ADDRESS, timeout=30)
    for scheme, outcome in {"https": (200, None), "http": (308, "no-store")}.items():
        kept.request("GET", "/", headers={"Host": SHOP, "X-Forwarded-Proto": scheme})
        response = kept.getresponse()
        response.read()
        found = (response.status, response.getheader("Cache-Control"))
        check(f"a proxy's client that used {scheme} gets {outcome}", holds=found == outcome)
    operator.expect("config rollback 1 --yes")
    check("a rollback ends the redirect on open connections", holds=status(SHOP, kept) == 200)


def automatic_certificates(operator: Operator, authority: Authority) -> None:
    gate = SerialGate(authority.port)
    acme = {"directory": f"https://localhost:{gate.port}/dir", "authority": str(operator.folder / "pebble.crt")}
    file = operator.edit(f"acme: {json.dumps(acme)}", *HOSTS)
    authority.break_name(LATE)
    operator.expect(f"config apply {file} --strict", f"{SHOP} from localhost", "once it has a certificate")
    for host in (SHOP, BLOG):
        follow_to_https(host, host)
    wait_for("the failure", lambda: f"no new certificate for {LATE}" in operator.run("certificates list").stdout)
    check("the address and a host without a certificate are served", holds=status(ADDRESS) == status(LATE) == 200)
    operator.expect("certificates list", f"{SHOP} https {SHOP} (ACME)", f"{LATE} not issued yet")
    operator.expect(f"explain https://{SHOP}/", f"certificate {SHOP} (ACME)")
    operator.expect(f"explain http://{SHOP}/", "redirects this host", "308")
    operator.expect(f"explain http://{LATE}/", "serves this host")


def renewals(operator: Operator, authority: Authority) -> None:
    keys = {host: certificate(host, "-pubkey") for host in (SHOP, BLOG)}
    authority.break_name(BLOG)
    authority.repair_name(LATE)
    with ThreadPoolExecutor(len(HOSTS)) as pool:
        commands = [pool.submit(operator.expect, f"certificates renew {host}", "is renewed") for host in (SHOP, LATE)]
        operator.expect(f"certificates renew {BLOG}", "no new certificate", code=1)
        for command in commands:
            command.result()
    wait_for("a new key", lambda: certificate(SHOP, "-pubkey") != keys[SHOP])
    check("a failed renewal keeps the certificate", holds=certificate(BLOG, "-pubkey") == keys[BLOG])
    follow_to_https(LATE, LATE)


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="gwnode-https-") as name, ending_descendants():
        operator = Operator(str(Path(sys.argv[1]).resolve()), Path(name))
        own_certificate(operator)
        with contextlib.closing(Authority(Path(name), 80, 443, ADDRESS, LIFETIME)) as authority:
            automatic_certificates(operator, authority)
            if "--renew" in sys.argv:
                renewals(operator, authority)


if __name__ == "__main__":
    main()
