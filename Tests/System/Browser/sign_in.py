"""Chromium signs in by OpenID Connect through three nodes: Tests/run browser.

Tests/Interop/Servers runs the same scenario with a real provider.
"""

import contextlib
import json
import random
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from lab.browser import Browser
from lab.certificates import make_certificate
from lab.checks import check
from lab.cluster import Cluster
from lab.oidc_issuer import Issuer
from lab.ports import free_ports
from lab.process import ending_descendants
from lab.waiting import wait_for

CLIENT_SECRET = "the-secret-of-the-client"
CALLBACK = "/.gwnode/staff/callback"


class Site:
    """Three nodes with an HTTPS listener on a virtual address, and a browser."""

    def __init__(self, cluster: Cluster, browser: Browser) -> None:
        self.cluster, self.browser = cluster, browser
        self.address = f"127.{random.SystemRandom().randrange(1, 255)}.{random.SystemRandom().randrange(255)}.9"
        self.port, *own = free_ports(4)
        self.origin = f"https://{self.address}:{self.port}"
        self.files = make_certificate(cluster.folder, "web", days=365).files
        self.write({"routes": [{"path": "/", "respond": {"status": 200}}]})
        cluster.configure([{"web": f"127.0.0.1:{port}"} for port in own], tls=True, timing="cautious")
        cluster.start(1, 2, 3)
        cluster.wait_until_connected()
        browser.devtools("Security.setIgnoreCertificateErrors", ignore=True)

    def write(self, settings: dict[str, Any]) -> None:
        listener = {"name": "web", "port": self.port, "tls": {"certificates": [self.files]}}
        self.cluster.write("gateway.json5", {"virtualAddresses": [self.address], "listeners": [listener], **settings})

    def command(self, *arguments: str, text: str = "") -> None:
        """Repeats the command until it succeeds, because the leader can change on a slow machine."""
        admin = ",".join(f"127.0.0.1:{self.cluster.admin_ports[node]}" for node in self.cluster.processes)
        command = [self.cluster.binary, *arguments, "--admin", admin]

        def succeeds() -> bool:
            done = subprocess.run(command, cwd=self.cluster.folder, input=text, text=True, check=False)
            return done.returncode == 0

        wait_for(" ".join(arguments), succeeds)

    def apply(self, settings: dict[str, Any]) -> None:
        self.write(settings)
        self.command("config", "apply", "gateway.json5")

    def shows(self, target: str, text: str) -> bool:
        location, body = self.browser.run("return [location.href, document.body.innerText]")
        return bool(location == self.origin + target and text in body)

    def visit(self, target: str, text: str) -> None:
        """Opens a page until the browser is on it and it shows the text."""

        def is_shown() -> bool:
            self.browser.open(self.origin + target)
            return self.shows(target, text)

        self.browser.wait(is_shown, f"{target} does not show {text!r}")

    def wait_for_script_status(self, status: int) -> None:
        script = "return fetch('/private', {headers: {Accept: 'text/html'}, redirect: 'manual'}).then(r => r.status)"
        self.browser.wait(lambda: self.browser.run(script) == status, f"a script does not get {status}")


@contextlib.contextmanager
def running_site(binary: str, folder: Path) -> Iterator[Site]:
    with Cluster(binary, folder) as cluster, Browser(folder / "browser") as browser:
        try:
            yield Site(cluster, browser)
        except Exception:
            print(cluster.log_tails(), browser.run("return [location.href, document.body.innerText]"), sep="\n")
            raise


def sign_in_with_two_tabs(site: Site, log_in: Callable[[Browser], None], name: str) -> None:
    browser, targets = site.browser, ["/private/a?x=1&y=%20", "/private/b"]
    first = browser.call("GET", "/window")
    browser.run("window.tabs = arguments[0].map(target => window.open(target, target))", targets)
    # ChromeDriver can hang if it attaches to a tab that is loading. A tab that shows the issuer's form cannot be read.
    has_loaded = "try { return tab.location.host && tab.document.readyState == 'complete' } catch { return true }"
    browser.wait(lambda: browser.run(f"return tabs.every(tab => {{ {has_loaded} }})"), "the tabs do not load")
    tabs = browser.wait(lambda: len(found := browser.call("GET", "/window/handles")) == 3 and found, "no tabs")
    pages = set()
    for tab in set(tabs) - {first}:
        browser.call("POST", "/window", {"handle": tab})

        def arrives() -> str | None:
            log_in(browser)
            return next((target for target in targets if site.shows(target, name)), None)

        pages.add(browser.wait(arrives, "a tab does not return to its page"))
    browser.call("POST", "/window", {"handle": first})
    check("two tabs sign in at once, and each lands on its page", holds=pages == set(targets))


def scenario(site: Site, issuer: str, log_in: Callable[[Browser], None], stop_issuer: Callable[[], None]) -> None:
    """`log_in` fills in the issuer's form if the browser shows one."""
    name = "staff/anna@example.org"
    provider = {"name": "staff", "type": "oidc", "issuer": issuer, "clientId": "gateway", "scopes": ["openid"]}
    provider |= {"clientSecret": "${secret:oidc}", "consumerClaim": "email"}
    private = {"path": "/private", "respond": {"body": "{consumer}"}, "auth": ["staff"], "consumers": [name]}
    routes = [private, {"path": "/", "respond": {"body": "public"}}]
    site.command("secrets", "set", "oidc", text=CLIENT_SECRET)
    site.apply({"authProviders": [provider], "routes": routes})
    # This also waits until the node has the secret and the key for sessions.
    site.visit(f"{CALLBACK}?code=a&state=wrong", "did not start here")
    site.visit("/", "public")
    site.wait_for_script_status(401)
    sign_in_with_two_tabs(site, log_in, name)
    site.wait_for_script_status(200)
    site.command("consumers", "sign-out", name)
    site.wait_for_script_status(401)
    print("ok: a wrong state is refused, and `consumers sign-out` ends the session")

    def returns() -> bool:
        log_in(site.browser)
        return site.shows("/private/again", name)

    site.browser.open(site.origin + "/private/again")
    site.browser.wait(returns, "the browser does not sign in again")
    stop_issuer()
    site.cluster.kill(site.cluster.wait_for_leader())
    site.visit("/private/after", name)
    print("ok: the session survives the loss of the holder and of the issuer")

    site.apply({"authProviders": [provider | {"sessionLifetime": "1s"}], "routes": routes})
    site.wait_for_script_status(401)
    survivor = next(iter(site.cluster.processes))
    wait_for("a problem", lambda: "auth provider staff" in json.dumps(site.cluster.status(survivor)))
    print("ok: scripts of an expired session get 401, and status reports the issuer")


def main() -> None:
    with tempfile.TemporaryDirectory() as name, ending_descendants(), running_site(sys.argv[1], Path(name)) as site:
        issuer = Issuer(Path(name))
        scenario(site, issuer.url, lambda _: None, issuer.stop)


if __name__ == "__main__":
    main()
