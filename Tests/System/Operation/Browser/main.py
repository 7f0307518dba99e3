"""Chromium uses the dashboard of a real cluster.

[BROWSER_ROUTES=10000] Tests/run browser [-- DIRECTORY FOR SCREENSHOTS]
"""

import itertools
import os
import sys
import tempfile
import time
from pathlib import Path

from dashboard import Dashboard
from dashboard_pages import CHECKS
from dashboard_site import Site, running_site
from lab.browser import Browser
from lab.process import ending_descendants

NAMES = """
return [...document.querySelectorAll('button, a, input, select, [role=img], table')].filter(e => e.checkVisibility())
  .map(e => [e.outerHTML, e.getAttribute('aria-label') || e.labels?.[0]?.textContent || e.textContent.trim()])
"""
HEADINGS = "return [...document.querySelectorAll('h1, h2, h3')].map(e => +e.tagName[1])"
OVERFLOWS = """
return [document.documentElement, ...document.querySelectorAll('.scroll')].some(e => e.scrollWidth > e.clientWidth)
"""
ITEM_PAGES = ["routes/api", "upstreams/app", "consumers/mobile"]
MANY_ROUTES = int(os.environ.get("BROWSER_ROUTES", "1000"))
SCREENSHOTS = Path(sys.argv[2]) if len(sys.argv) > 2 else None


def take_screenshots(page: Dashboard, name: str) -> None:
    if SCREENSHOTS is None:
        return
    SCREENSHOTS.mkdir(parents=True, exist_ok=True)
    for suffix, scheme, width in [("phone", "light", 390), ("dark", "dark", 1280), ("light", "light", 1280)]:
        page.browser.scheme(scheme)
        page.browser.size(width, 800)
        page.browser.size(width, min(2400, page.browser.run("return document.documentElement.scrollHeight")))
        page.browser.screenshot(SCREENSHOTS / f"{name.replace('/', '-')}-{suffix}.png")


def check_accessibility(page: Dashboard, name: str) -> None:
    page.go(name)
    take_screenshots(page, name)
    unnamed = [element for element, label in page.browser.run(NAMES) if not label]
    assert not unnamed, f"{name}: these have no name: {unnamed}"
    levels = page.browser.run(HEADINGS)
    assert all(after - before <= 1 for before, after in itertools.pairwise([0, *levels])), f"{name}: headings {levels}"
    assert not page.texts("img"), f"{name}: a user's text has become markup"
    assert not any(word in page.texts("main")[0] for word in ("undefined", "NaN", "[object")), page.texts("main")
    page.browser.size(375, 800)
    assert not page.browser.run(OVERFLOWS), f"{name} is too wide for a phone"
    page.browser.size(1280, 1100)


def check_many_routes(page: Dashboard, site: Site) -> None:
    routes = [
        {"host": f"shop{number}.example.org", "path": "/cart", "upstream": "app"} for number in range(MANY_ROUTES)
    ]
    site.cluster.write("many.json5", {"routes": routes})
    site.command("config", "apply", "--yes", "--part", "many", "many.json5")
    start = time.monotonic()
    page.go("routes")
    page.sees(".pager", f"1.50 of {MANY_ROUTES + 6:,}")
    loaded = time.monotonic()
    assert len(page.rows("Routes")) == 50
    page.search("shop987.example.org/cart")
    page.sees_only("Routes", r"^many/shop987\.")
    print(f"{MANY_ROUTES} routes: shown in {loaded - start:.2f} s, searched in {time.monotonic() - loaded:.2f} s")
    page.go("routes")
    page.press("Next page")
    page.sees(".pager", "51.100 of ")
    page.press("Requests/s")
    page.wait(lambda: page.rows("Routes")[0].startswith("api "), "the busiest route does not come first")
    take_screenshots(page, "many-routes")
    site.cluster.write("many.json5", {"routes": routes[:2]})
    site.command("config", "apply", "--yes", "--part", "many", "many.json5")
    page.wait(lambda: len(page.rows("Routes")) == 8, "the list does not follow the configuration")


def check_roles(page: Dashboard, site: Site) -> None:
    def offers() -> set[str]:
        found = set()
        for name in ("routes", "upstreams", "consumers", "cache", "nodes", "history"):
            page.go(name)
            assert not page.texts(".empty.bad"), f"{name} asks for what the role may not see"
            found |= set(page.texts("main button")) | ({"text"} if page.texts(".diff pre") else set())
        return found & {"Disable", "Purge path", "Drain", "Explain", "text", "Add"}

    def sign_in(**grant: str) -> None:
        token = site.create_token(**grant)

        # The page's node may learn of the token a moment later.
        def is_known() -> bool:
            script = "return fetch('/v1/access', {headers: {Authorization: 'Bearer ' + arguments[0]}}).then(r => r.ok)"
            return bool(page.browser.run(script, token))

        page.wait(is_known, "the node does not accept the token")
        page.sign_in(token)

    # This empties the page's cache. Otherwise the history shows an old diff, and then none while the new one loads.
    page.sign_in(site.token)
    assert offers() == {"Disable", "Purge path", "Drain", "Explain", "text", "Add"}
    for role, expected in [("read", set()), ("operate", {"Disable", "Purge path", "Drain"})]:
        sign_in(role=role)
        assert offers() == expected, role
    sign_in(role="configure", part="many")
    page.sees_only("Routes", "^many/")
    assert page.texts("nav a") == ["Requests", "Routes", "History"]
    page.go("history")
    page.sees(".diff", r"shop0\.example\.org")
    page.go("requests")
    page.sees(".empty", "No such request has failed")
    sign_in(role="register")
    page.sees("main", "may not see the dashboard")
    take_screenshots(page, "sign-in")
    page.sign_in("wrong")
    page.sees("main", "does not accept this token")


def check_failover(page: Dashboard, site: Site) -> None:
    """The page comes from gw1."""
    page.go("nodes")
    page.change(lambda: page.try_to_press("Make gw3"), until=lambda: page.has(".node.leader h2", "gw3"))
    page.go("overview")
    page.browser.run("window.isSamePage = true")
    site.cluster.kill(3)
    page.sees(".node.unreachable h2", "gw3")
    page.sees(".node.leader h2", "gw[12]")
    page.change(lambda: page.try_to_press("Show all"), until=lambda: page.has(".problems", "gw3"))
    take_screenshots(page, "node-down")

    site.cluster.kill(1)
    page.sees(".notice", "gw1 does not answer.*The other nodes serve the same page: gw2, gw3")
    page.sees(".verdict", "health unknown")
    assert len(page.texts(".node")) == 3, "the last known state is not shown"
    take_screenshots(page, "disconnected")
    site.cluster.start(1)
    page.wait(lambda: not page.texts(".notice, .stale"), "the page does not reconnect")
    assert page.browser.run("return window.isSamePage"), "the page was loaded again"


def check_log(browser: Browser) -> None:
    # Refused requests and dead nodes are expected. The browser's own pages complain too when the machine is busy.
    expected = ("Failed to load resource", "chrome://", "[DOM] Password forms")
    lines = [line for line in browser.log() if not any(text in line for text in expected)]
    assert not lines, f"the browser complains: {lines}"


def scenario(page: Dashboard, site: Site) -> None:
    page.sign_in(site.token)
    for name, check in CHECKS.items():
        page.go(name)
        check(page, site)
        print(f"ok: the page {name}", flush=True)
    assert len(page.texts("nav a")) == len(CHECKS), "a page has no test"
    for name in [*CHECKS, *ITEM_PAGES]:
        check_accessibility(page, name)
    print("ok: every page fits a phone, names its controls, and shows users' text as text")
    check_many_routes(page, site)
    check_roles(page, site)
    print("ok: each role is offered only what it may use")
    page.sign_in(site.token)
    check_failover(page, site)
    print("ok: the dashboard shows a failover, and the loss and return of its own node")
    check_log(page.browser)


def main() -> None:
    with (
        tempfile.TemporaryDirectory() as name,
        ending_descendants(),
        running_site(sys.argv[1], Path(name)) as site,
        Browser(Path(name) / "browser") as browser,
    ):
        scenario(Dashboard(browser, site.address(1)), site)


if __name__ == "__main__":
    main()
