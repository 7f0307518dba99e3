"""Chromium visits a public and an mTLS host that share a wildcard certificate: Tests/run browser."""

import random
import re
import sys
import tempfile
from pathlib import Path

from lab.browser import Browser
from lab.certificates import make_certificate, openssl
from lab.checks import check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.process import ending_descendants, run
from lab.waiting import wait_for

LEAF = ["basicConstraints=CA:FALSE"]
PAGES = {"www": "www for []", "admin": "admin for [CN=anna]"}


class Site:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, folder = cluster, cluster.folder
        self.address = f"127.{random.SystemRandom().randrange(1, 255)}.{random.SystemRandom().randrange(255)}.9"
        self.port, *own = free_ports(4)
        self.root = make_certificate(folder, "root")
        self.user = make_certificate(folder, "anna", issuer=self.root, extensions=LEAF)
        wildcard = make_certificate(folder, "wildcard", "DNS:*.example.test", issuer=self.root, extensions=LEAF)
        clients = {"authority": str(self.root.path), "mode": "required", "hosts": ["admin.example.test"]}
        tls = {"certificates": [wildcard.files], "clientCertificates": clients}
        body = " for [{header}[X-Client-Certificate-Subject]]"
        gateway = {
            "virtualAddresses": [self.address],
            "listeners": [{"name": "web", "port": self.port, "tls": tls}],
            "routes": [{"host": f"{name}.example.test", "respond": {"body": name + body}} for name in PAGES],
        }
        cluster.write("gateway.json5", gateway)
        cluster.configure([{"web": f"127.0.0.1:{port}"} for port in own], tls=True, timing="cautious")
        cluster.start(1, 2, 3)

    def make_browser(self, home: Path) -> Browser:
        """The browser must really trust the CA, because it shares no connection that has a certificate error."""
        database, bundle = home / ".pki/nssdb", home / "anna.p12"
        database.mkdir(parents=True)
        openssl(
            "pkcs12", "-export", "-in", self.user.path, "-inkey", self.user.key, "-passout", "pass:", "-out", bundle
        )
        run("certutil", "-d", f"sql:{database}", "-N", "--empty-password")
        run("certutil", "-d", f"sql:{database}", "-A", "-n", "root", "-t", "C,,", "-i", self.root.path)
        run("pk12util", "-d", f"sql:{database}", "-i", bundle, "-W", "")
        any_certificate = {"[*.]example.test,*": {"setting": {"filters": [{}]}}}
        return Browser(
            home,
            ["--no-proxy-server", f"--host-resolver-rules=MAP *.example.test {self.address}, MAP * ~NOTFOUND"],
            {"profile.content_settings.exceptions.auto_select_certificate": any_certificate},
        )

    def wait_for_holder(self) -> int:
        command = ["curl", "-sk", "--noproxy", "*", f"https://{self.address}:{self.port}"]
        wait_for("the virtual address", lambda: run(*command, check=False).returncode == 0)
        return self.cluster.wait_for_leader()

    def count(self, series: str) -> int:
        metrics = "".join(self.cluster.get(node, "/metrics").decode() for node in self.cluster.processes)
        return sum(map(int, re.findall(rf"{series} (\d+)", metrics)))

    def visit(self, browser: Browser, names: list[str], when: str) -> None:
        texts = []
        for name in names * 2:
            browser.open(f"https://{name}.example.test:{self.port}/")
            texts.append(browser.run("return document.body.innerText"))
        check(f"{when}, the browser shows {texts}", holds=texts == [PAGES[name] for name in names * 2])


def scenario(site: Site, names: list[str]) -> None:
    resumed = 'gwnode_tls_handshakes_total{kind="resumed"}'
    site.cluster.wait_until_connected()
    with site.make_browser(site.cluster.folder / names[0]) as browser:
        holder = site.wait_for_holder()
        site.visit(browser, names, "at first")
        if names[0] == "www":
            wait_for("a 421 on the shared connection", lambda: " 421 " in site.cluster.run("requests")[1])
        site.cluster.kill(holder)
        site.wait_for_holder()
        before = site.count(resumed)
        site.visit(browser, names, "after a failover")
        wait_for("both sessions to be resumed", lambda: site.count(resumed) >= before + len(names))
    site.cluster.start(holder)


def main() -> None:
    with tempfile.TemporaryDirectory() as name, ending_descendants(), Cluster(sys.argv[1], Path(name)) as cluster:
        site = Site(cluster)
        scenario(site, ["www", "admin"])
        scenario(site, ["admin", "www"])


if __name__ == "__main__":
    main()
