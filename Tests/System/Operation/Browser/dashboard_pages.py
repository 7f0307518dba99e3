"""What each page of the dashboard shows and does for an admin."""

import re

from dashboard import ENTER, LEFT, TAB, Dashboard
from dashboard_site import MARKUP, Site

# Matches a number above 0.
SOME = r"(0\.\d*[1-9]|[1-9])[\d.]*"


def overview(page: Dashboard, _: Site) -> None:
    page.sees(".nodes", r"gw1 .*gw2 .*gw3 ")
    page.sees(".node", r"holds 127\.0\.0\.100")
    page.sees_row("Busiest routes", rf"^api {SOME} {SOME} 0 ")
    page.sees_row("Refusals and failures", rf"^unauthenticated .* api {SOME}$")
    page.sees("[aria-label='Refusals and failures'] .tag", "^429")
    page.sees("figcaption", rf"Errors {SOME} % 5xx ?{SOME} % 4xx")
    page.sees_row("Recent failed requests", "GET ")
    page.sees(".problems li", "outage .*(gone|broken)")
    page.sees(".verdict", "^outage")
    page.browser.run("document.querySelector('.plot svg').focus()")
    page.browser.type(LEFT)
    page.sees(".x-axis", r"\d\d.\d\d.\d\d$")
    page.press("1 hour")
    page.sees(".x-axis", "^60 min ago")
    page.wait(lambda: page.browser.run("return document.querySelector('.plot .line').getAttribute('d')"), "no line")
    page.press("5 min")


def requests(page: Dashboard, site: Site) -> None:
    page.sees_row("Requests", "404 GET .*/nowhere/" + re.escape(MARKUP))
    page.submit("status", "5xx")
    page.sees_only("Requests", r" 50\d GET .*/broken broken ")
    page.press("Details of GET")
    page.sees(".request-details", "Upstream gone .*Node gw1")
    page.sees(".timing", "gateway .*backend ")
    page.sees("button", "^Resume$")
    page.submit("status", "teapot")
    page.sees(".empty.bad", "status")
    page.submit("status", "200")
    page.press("All, live")
    page.sees_row("Requests", "200 GET .*/status status")
    page.search("cart")
    page.sees_only("Requests", "200 GET .*/shop/cart shop")
    page.press("Details of GET")
    page.sees(".request-details", "Cache (hit|miss)")
    page.go("requests?route=status&follow=true&status=200")
    page.press("Details of GET")
    page.sees(".attempts", re.escape(site.backend) + " responded with 200")


def routes(page: Dashboard, site: Site) -> None:
    page.sees_row("Routes", "/split app 90 %, gone 10 %")
    page.sees_row("Routes", re.escape(MARKUP))
    page.sees_row("Routes", "^broken failing: ")
    page.sees("nav a", "^Routes 1$")
    page.press("With problems")
    page.sees_only("Routes", "^broken ")
    page.press("All")
    page.submit("address", f"http://example.org:{site.web}/shop/a+b" + "?x=1&y=2")
    page.sees("[aria-label='Explain a request'] .facts", "shop")
    page.search("PLAN key")
    page.sees_only("Routes", "^api /api auth: key limit: plan app")
    page.browser.click("table[aria-label='Routes'] tbody a")
    page.sees("h1", "^Routes / api$")
    page.sees(".flow", "Authentication key Rate limits plan .*Upstreams app")
    page.sees_row("Backends", re.escape(site.backend) + " up")
    page.sees_only("Recent failed requests", " (401|429) GET .*/api/orders")
    page.browser.run("history.back()")
    page.sees_only("Routes", "^api ")
    page.go("routes/*%20%2Fsplit")
    page.sees(".flow", "app 90 %, gone 10 %")
    page.go("routes/%zz")
    page.sees(".empty", "no such route")


def upstreams(page: Dashboard, site: Site) -> None:
    def mode() -> str:
        return str(site.call("GET", "/v1/upstreams/gone")["backends"][0]["mode"])

    page.sees_row("Upstreams", rf"^app 1 of 1 up \S+ {SOME} ")
    page.search(site.dead_backend)
    page.sees_only("Upstreams", "^gone ")
    page.sees_only("Backends", re.escape(site.dead_backend))
    label = f"Drain {site.dead_backend} of gone"

    def has_focus() -> bool:
        page.browser.type(TAB)
        return bool(page.browser.run("return document.activeElement.getAttribute('aria-label')") == label)

    page.wait(has_focus, "the Tab key does not lead to a backend's buttons")
    page.change(lambda: mode() == "enabled" and page.browser.type(ENTER), until=lambda: page.has("td", "^draining"))
    assert mode() == "draining"
    assert page.browser.run("return document.activeElement.textContent") == "Enable", "the focus is lost"
    page.go("upstreams/gone")
    page.sees_only("Routes", "(broken|/split) .*gone down")
    page.change(lambda: page.try_to_press("Enable"), until=lambda: mode() == "enabled")


def listeners(page: Dashboard, site: Site) -> None:
    page.sees_row("Listeners", rf"^secure {site.secure} HTTP/1.1 HTTP/2 TLS 1.2\+ routes .*file.crt")
    page.search("tcp database")
    page.sees_only("Listeners", f"^database {site.tcp} TCP app")


def consumers(page: Dashboard, site: Site) -> None:
    def stored() -> dict:
        return {consumer["name"]: consumer for consumer in site.call("GET", "/v1/consumers")["consumers"]}

    page.sees_row("Busiest consumers", rf"^mobile {SOME} {SOME} 0 {SOME}")
    page.sees_row("Stored consumers", "^mobile apps ")
    page.submit("consumer", "mobile")
    page.sees(".message", "mobile exists already")
    name = "anna+x@example.org"
    page.change(lambda: page.submit("consumer", name), until=lambda: name in stored())
    page.go("consumers/anna%2Bx%40example.org")
    page.change(lambda: page.try_to_press("New key"), until=lambda: page.has(".new-key code", "^gw_"))
    assert page.texts(".new-key code")[0].startswith(tuple(key["id"] for key in stored()[name]["keys"]))
    page.change(lambda: page.submit("password", "long enough"), until=lambda: stored()[name]["hasPassword"])
    page.change(lambda: page.submit("groups", "ops, staff"), until=lambda: stored()[name]["groups"] == ["ops", "staff"])
    page.change(lambda: page.try_to_press("Revoke"), until=lambda: not stored()[name]["keys"])
    page.change(lambda: page.try_to_press("Remove anna"), until=lambda: list(stored()) == ["mobile"])


def rate_limits(page: Dashboard, site: Site) -> None:
    page.sees_row("Limits", "^plan 2 per 1 min, in bursts of 2 consumer 1 ")
    page.sees_row("Limited clients", rf"mobile plan {SOME}")
    page.sees_row("Limits", "^paid 1,000 monthly; for mobile consumer 1 ")
    quotas(page, site)
    page.go("rate-limits/plan")
    page.sees_only("Routes", "^api ")
    assert not page.rows("Quotas"), "the page of a limit shows the quotas of another"


def quotas(page: Dashboard, site: Site) -> None:
    """Starts on the page of all rate limits."""

    def sees_used(count: int) -> None:
        page.sees_only("Quotas", f"^mobile paid {count} 1,000 .+ Reset$")

    site.use_quota()
    site.use_quota()
    sees_used(2)
    page.go("consumers/mobile")
    sees_used(2)
    page.change(lambda: page.try_to_press("Reset paid of mobile"), until=lambda: page.has("tr", "^mobile paid 0 "))
    assert page.browser.run("return questions.at(-1)") == "Reset paid of mobile?"
    assert [quota["used"] for quota in site.call("GET", "/v1/quotas?consumer=mobile")["quotas"]] == [0]
    site.use_quota()
    page.go("rate-limits/paid")
    sees_used(1)


def cache(page: Dashboard, _: Site) -> None:
    page.sees(".figures", rf"Hit ratio {SOME} % Hits/s {SOME} ")
    page.sees_only("Cached routes", "^shop /shop cache app")
    page.submit("path", "/shop/*.png")
    page.sees(".message .bad", "does not match patterns")
    page.change(
        lambda: page.submit("path", "/shop/cart"), until=lambda: page.has("[aria-label=Purges] td", "/shop/cart")
    )


def certificates(page: Dashboard, _: Site) -> None:
    page.sees_row("Certificates", r"file.crt file valid \d{4}-\d\d-\d\d 364")
    page.sees_row("Certificates", "^partners stored.example.org stored expires soon")
    page.sees_row("Certificates", "^acme.example.org ACME not issued yet .*next attempt at")
    assert [row.split()[0] for row in page.rows("Certificates")[:2]] == ["acme.example.org", "partners"]
    page.sees_row("Hosts", r"^stored.example.org \w+ covered partners \(stored\)")
    page.sees_row("Hosts", r"^acme.example.org \w+ (gets the default|no certificate)")
    page.search("stored.example")
    page.sees_only("Certificates", "^partners ")


def nodes(page: Dashboard, _: Site) -> None:
    page.sees(".figures", "Nodes up 3 of 3 Quorum yes")
    page.sees_row("Virtual addresses", r"^127\.0\.0\.100 gw\d")
    page.change(lambda: page.try_to_press("Drain gw3"), until=lambda: page.has(".node", r"^gw3 \w+ drained"))
    assert "Drain gw3?" in page.browser.run("return questions.at(-1)")
    page.change(lambda: page.try_to_press("Undrain gw3"), until=lambda: not page.has(".node", "drained"))
    page.search("gw2")
    page.wait(lambda: page.texts(".node h2") == ["gw2"], "the search does not select a node")


def history(page: Dashboard, _: Site) -> None:
    page.sees(".revisions [aria-pressed=true]", "in force .*" + re.escape(MARKUP))
    page.sees(".diff .good", "database")
    page.press("Revision 1")
    page.wait(lambda: page.texts(".diff pre") and not page.texts(".diff .good"), "the first revision is not shown")
    page.search("elected")
    page.sees_only("Events", r"gw\d was elected")


CHECKS = {
    "requests": requests,
    "listeners": listeners,
    "consumers": consumers,
    "cache": cache,
    "certificates": certificates,
    "history": history,
    "nodes": nodes,
    # These wait for figures that take some seconds of traffic, so they come last.
    "rate-limits": rate_limits,
    "routes": routes,
    "overview": overview,
    "upstreams": upstreams,
}
