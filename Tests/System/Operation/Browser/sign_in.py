"""Chromium signs in by OpenID Connect through three nodes: Tests/run browser.

Tests/Interop/Servers runs the same scenario with a real provider.
"""

import contextlib
import copy
import json
import random
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Protocol

from lab.browser import ELEMENT, Browser
from lab.certificates import make_certificate
from lab.checks import CheckError, check
from lab.cluster import Cluster
from lab.oidc_issuer import Issuer
from lab.ports import free_ports
from lab.process import ending_descendants
from lab.waiting import wait_for

CLIENT_SECRET = "the-secret-of-the-client"
CALLBACK = "/.gwnode/staff/callback"
SIGNED_OUT = "/signed-out"
PASSWORD = "the-password-of-everybody"
# The private route admits anna by name, and carla by the last of her groups.
PEOPLE = {"anna": ["staff"], "bert": ["staff"], "carla": [*(str(uuid.UUID(int=n)) for n in range(499)), "ops"]}
ANNA = "staff/anna@example.org"


class Provider(Protocol):
    """An issuer that knows `PEOPLE`, and lets a browser return from a sign-out only with a valid `id_token_hint`."""

    url: str

    def count_codes(self) -> int:
        """Returns how often it has redirected a browser to the callback."""

    def expire_next_codes(self, count: int) -> None: ...

    def stop(self) -> None: ...


class CookieBlockingBrowser(Browser):
    """Refuses the cookies of one host. It keeps those of the issuer, whose login would fail without them."""

    def __init__(self, home: Path, host: str) -> None:
        blocked = {f"{host},*": {"setting": 2}}
        super().__init__(home, preferences={"profile.content_settings.exceptions.cookies": blocked})


def log_in(browser: Browser, user: str = "anna") -> None:
    """Fills in the issuer's form if the browser shows one."""
    script = """if (!window.login?.onclick) return;
        username.value = arguments[0];
        if (window.password) password.value = arguments[1];
        login.click()"""
    browser.run(script, user, PASSWORD)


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
        self.command("config", "apply", "--yes", "gateway.json5")

    def shows(self, target: str, text: str) -> bool:
        location, body = self.browser.run("return [location.href, document.body.innerText]")
        return bool(location == self.origin + target and text in body)

    def visit(self, target: str, text: str) -> None:
        """Opens a page until the browser is on it and it shows the text."""

        def is_shown() -> bool:
            self.browser.open(self.origin + target)
            return self.shows(target, text)

        self.browser.wait(is_shown, f"{target} does not show {text!r}")

    def wait_for_login_page(self) -> str:
        script = "return window.login?.onclick && location.href"
        return str(self.browser.wait(lambda: self.browser.run(script), "the issuer shows no login page"))

    def open_login_page(self, target: str) -> str:
        """Asks for the page without any cookies, and returns the URL at which that ends."""
        self.browser.devtools("Network.clearBrowserCookies")
        self.browser.open(self.origin + target)
        return self.wait_for_login_page()

    def follow(self, text: str) -> None:
        link = self.browser.call("POST", "/element", {"using": "link text", "value": text})[ELEMENT]
        self.browser.call("POST", f"/element/{link}/click")

    def landing(self, user: str | None = None) -> tuple[int, str, str]:
        """Waits for a page of the gateway, and returns its status, path and text. `user` logs in whenever asked."""
        script = """return location.origin == arguments[0] && document.readyState == 'complete' && [
            performance.getEntriesByType('navigation')[0].responseStatus, location.pathname, document.body.innerText]"""

        def arrives() -> object:
            if user:
                log_in(self.browser, user)
            return self.browser.run(script, self.origin)

        status, path, text = self.browser.wait(arrives, "the browser reaches no page of the gateway")
        return status, path, text.strip()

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


def sign_in_with_two_tabs(site: Site) -> None:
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
            return next((target for target in targets if site.shows(target, ANNA)), None)

        pages.add(browser.wait(arrives, "a tab does not return to its page"))
    browser.call("POST", "/window", {"handle": first})
    check("two tabs sign in at once, and each lands on its page", holds=pages == set(targets))


@contextlib.contextmanager
def redirects(issuer: Provider, expected: int, what: str) -> Iterator[None]:
    """Checks how often the issuer sends the browser back, which a loop would do again and again."""
    before = issuer.count_codes()
    yield
    count = issuer.count_codes() - before
    check(f"{what} (redirects to the callback: {count} of {expected})", holds=count == expected)


def expect(landing: tuple[int, str, str], status: int, path: str, text: str) -> None:
    if landing[:2] != (status, path) or text not in landing[2]:
        raise CheckError(f"expected {(status, path, text)}, but the browser shows {landing}")


def bookmarked_login_page(site: Site, issuer: Provider) -> None:
    bookmark = site.open_login_page("/private/bookmark")
    site.browser.devtools("Network.clearBrowserCookies")
    with redirects(issuer, 2, "a bookmarked login page signs in"):
        site.browser.open(bookmark)
        expect(site.landing("anna"), 200, "/private/bookmark", ANNA)


def wrong_account(site: Site, issuer: Provider) -> None:
    with redirects(issuer, 2, "the 403 of a wrong account leads to the right one"):
        site.open_login_page("/private/account")
        expect(site.landing("bert"), 403, "/private/account", "Use another account")
        site.follow("Use another account")
        site.wait_for_login_page()
        expect(site.landing("anna"), 200, "/private/account", ANNA)


def many_groups(site: Site, issuer: Provider) -> None:
    with redirects(issuer, 1, "the last of 500 groups admits a person"):
        site.open_login_page("/private/groups")
        expect(site.landing("carla"), 200, "/private/groups", "staff/carla@example.org")


def blocked_cookies(site: Site, issuer: Provider) -> None:
    with CookieBlockingBrowser(site.cluster.folder / "blocking-browser", site.address) as browser:
        browser.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        blocking = copy.copy(site)
        blocking.browser = browser
        blocking.visit("/", "public")
        with redirects(issuer, 2, "a browser that blocks cookies ends on a page that says so"):
            blocking.open_login_page("/private/blocked")
            expect(blocking.landing("anna"), 400, CALLBACK, "blocks cookies")


def sign_out(site: Site, issuer: Provider) -> None:
    with redirects(issuer, 1, "the issuer accepts the id_token_hint of a sign-out, and asks for a login again"):
        site.open_login_page("/private/leaving")
        expect(site.landing("anna"), 200, "/private/leaving", ANNA)
        site.browser.open(site.origin + "/.gwnode/staff/sign-out")
        expect(site.landing(), 200, SIGNED_OUT, "public")
        site.browser.open(site.origin + "/private/leaving")
        site.wait_for_login_page()


def expired_codes(site: Site, issuer: Provider) -> None:
    with redirects(issuer, 2, "a sign-in whose code has expired starts again by itself"):
        issuer.expire_next_codes(1)
        site.open_login_page("/private/late")
        expect(site.landing("anna"), 200, "/private/late", ANNA)
    with redirects(issuer, 3, "a second expired code ends on a page whose link signs in"):
        issuer.expire_next_codes(2)
        site.open_login_page("/private/later")
        expect(site.landing("anna"), 400, CALLBACK, "has expired")
        site.follow("Try again")
        expect(site.landing("anna"), 200, "/private/later", ANNA)


def scenario(site: Site, issuer: Provider) -> None:
    provider = {"name": "staff", "type": "oidc", "issuer": issuer.url, "clientId": "gateway", "scopes": ["openid"]}
    provider |= {"clientSecret": "${secret:oidc}", "consumerClaim": "email", "groupsClaim": "groups"}
    provider |= {"afterSignOut": SIGNED_OUT}
    private = {"path": "/private", "respond": {"body": "{consumer}"}, "auth": ["staff"]}
    routes = [private | {"consumers": [ANNA, "group:ops"]}, {"path": "/", "respond": {"body": "public"}}]
    site.command("secrets", "set", "oidc", text=CLIENT_SECRET)
    site.apply({"authProviders": [provider], "routes": routes})
    # This also waits until the node has the secret and the key for sessions.
    site.visit(f"{CALLBACK}?code=a&state=wrong", "did not start here")
    site.visit("/", "public")
    site.wait_for_script_status(401)
    sign_in_with_two_tabs(site)
    site.wait_for_script_status(200)
    site.command("consumers", "sign-out", ANNA)
    site.wait_for_script_status(401)
    print("ok: a wrong state is refused, and `consumers sign-out` ends the session")
    site.browser.open(site.origin + "/private/again")
    expect(site.landing("anna"), 200, "/private/again", ANNA)

    for step in (bookmarked_login_page, wrong_account, many_groups, blocked_cookies, sign_out, expired_codes):
        step(site, issuer)

    issuer.stop()
    site.cluster.kill(site.cluster.wait_for_leader())
    site.visit("/private/after", ANNA)
    print("ok: the session survives the loss of the holder and of the issuer")

    site.apply({"authProviders": [provider | {"sessionLifetime": "1s"}], "routes": routes})
    site.wait_for_script_status(401)
    survivor = next(iter(site.cluster.processes))
    wait_for("a problem", lambda: "auth provider staff" in json.dumps(site.cluster.status(survivor)))
    print("ok: scripts of an expired session get 401, and status reports the issuer")


def main() -> None:
    with tempfile.TemporaryDirectory() as name, ending_descendants(), running_site(sys.argv[1], Path(name)) as site:
        scenario(site, Issuer(Path(name), PEOPLE))


if __name__ == "__main__":
    main()
