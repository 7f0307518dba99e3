"""Writes the page of benchmarks and its charts from the results. Its text is in page.md.in."""

import re
import statistics
from collections.abc import Iterable, Sequence
from pathlib import Path
from string import Template

from charts import Bar, bar_chart
from results import Results
from sections import SECTIONS

PEERS = {"haproxy": "HAProxy", "nginx": "nginx"}
PROXIES = {"gwnode": "gwnode", "gwnode-epoll": "gwnode with epoll"} | PEERS
# Each scenario has its section and its title.
SCENARIOS = {
    "website": ("targets", "website"),
    "cpu64": ("requests", "HTTP"),
    "tls": ("requests", "HTTPS"),
    "h2": ("requests", "HTTP/2 over TLS"),
    "grpc": ("requests", "gRPC"),
    "newconn": ("requests", "new connection"),
    "handshake": ("requests", "new TLS connection"),
    "body1m": ("requests", "1 MB over HTTP"),
    "tls1m": ("requests", "1 MB over HTTPS"),
    "tcp64": ("requests", "TCP"),
    "tcp_newconn": ("requests", "new TCP connection"),
    "tcp1m": ("requests", "1 MB over TCP"),
    "static1k": ("requests", "static file, 1 KB"),
    "hit": ("cache", "cache hit"),
    "hit10k": ("cache", "cache hit, 10 KB"),
    "gzip": ("cache", "gzip, 30 KB"),
    "php": ("php", "PHP by FastCGI"),
}
SIZING = ("website", "cpu64", "tls", "newconn", "handshake", "body1m", "tls1m")
POLICIES = {
    "log": "[access log](../operate/access-log.md)",
    "edits": "a rewrite, three header edits and an address rule",
    "limit": "[rate limit](../traffic/rate-limits.md) by address, with its response headers",
    "key": "[API key](../security/consumers.md)",
    "basic": "[password](../security/authentication.md)",
    "jwt": "JWT of 800 bytes",
    "session": "session cookie of OpenID Connect (OIDC)",
    "routes": "10,000 routes with conditions instead of 10, requested at random",
}
EVENTS = {"transfer": "planned move", "kill": "gateway killed", "host_crash": "machine dies"}
FAULTS = EVENTS | {"stop_all": "all processes hang", "port_blocked": "nodes cannot reach each other"}
# Each side of the failover table has its section and its title.
SIDES = {
    "lan": ("failover", "gwnode"),
    "fast": ("failover", "gwnode `fast`"),
    "lan-pair": ("failover", "gwnode, two machines"),
    "1": ("keepalived", "keepalived 1 s"),
    "0.1": ("keepalived", "keepalived 0.1 s"),
    "0.01": ("keepalived", "keepalived 0.01 s"),
}
GATEWAYS = {"lan": "gwnode", "0.1": "keepalived 0.1 s"}
HEADLINES = re.compile(r"(<!-- benchmarks -->\n).*?(<!-- /benchmarks -->)", re.DOTALL)


def number(value: float, decimals: int | None = None) -> str:
    """By default, a number has at least two and at most three significant digits."""
    if decimals is not None:
        return f"{value:.{decimals}f}"
    if value >= 10 or value == round(value):
        return f"{float(f'{value:.3g}'):,.0f}"
    return f"{value:.1f}" if value >= 1 else f"{value:.2f}"


def median(samples: Sequence[float], decimals: int | None = None, unit: str = "") -> str:
    return f"{number(statistics.median(samples), decimals)} {unit}".strip() if samples else ""


def spread(samples: Sequence[float], decimals: int | None = None, unit: str = "") -> str:
    if not samples:
        return ""
    low, high = number(min(samples), decimals), number(max(samples), decimals)
    return median(samples, decimals, unit) + ("" if low == high else f" ({low}\N{EN DASH}{high})")


def table(headings: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(cells)} |" for cells in [headings, ["---"] * len(headings), *rows])


def ratios(dividends: Sequence[float], divisors: Sequence[float]) -> list[float]:
    """Divides the samples of the same round, so that changes in the machine's speed cancel out."""
    return [dividend / divisor for dividend, divisor in zip(dividends, divisors, strict=True)]


def cpu_time(results: Results, scenario: str, proxy: str) -> list[float]:
    return results.samples(SCENARIOS[scenario][0], f"{scenario}/{proxy}")


def to_better_peer(results: Results, scenario: str) -> list[float]:
    peers = filter(None, (cpu_time(results, scenario, peer) for peer in PEERS))
    return ratios(cpu_time(results, scenario, "gwnode"), min(peers, key=statistics.median, default=[]))


def failover(results: Results, fault: str, side: str, figure: str) -> list[float]:
    return results.samples(SIDES[side][0], f"{fault}/{side}/{figure}")


def tls_to_plain(results: Results) -> list[float]:
    return ratios(results.samples("targets", "tls_plain/tls"), results.samples("targets", "tls_plain/plain"))


def plain_to_floor(results: Results) -> list[float]:
    return ratios(results.samples("targets", "plain_floor/plain"), results.samples("targets", "plain_floor/floor"))


def targets(results: Results) -> str:
    """Returns the table that a run prints for developers. The page has the same ratios without the targets."""
    rows = [
        ("the website, to the better of HAProxy and nginx", to_better_peer(results, "website"), 0.55),
        ("a small HTTPS request, to a plain one", tls_to_plain(results), 1.15),
        ("a plain request, to a C program that only copies bytes", plain_to_floor(results), 1.1),
    ]
    return table(
        ["gwnode's CPU time for", "ratio", "target"],
        ([title, spread(samples, 2), f"at most {target:.2f}"] for title, samples, target in rows),
    )


def headlines(results: Results) -> str:
    own, default, tuned, quickest = (
        median(failover(results, "host_crash", side, "outage"), unit="ms") for side in ("lan", "1", "0.1", "0.01")
    )
    keepalived = f"keepalived: {default} by default, {tuned} with `advert_int 0.1`, {quickest} with `0.01`"

    def cost(scenario: str) -> list[str]:
        peers = (f"{title}: {median(cpu_time(results, scenario, peer), unit='µs')}" for peer, title in PEERS.items())
        return [median(cpu_time(results, scenario, "gwnode"), unit="µs"), ", ".join(peers)]

    rows = [
        ["outage when the machine that holds the IP dies", own, keepalived],
        ["CPU time per HTTPS request", *cost("tls")],
        ["the same with HTTP/2, 1,000 routes, a rate limit, a log and handshakes", *cost("website")],
    ]
    return table(["", "gwnode", "others"], rows)


def request_tables(results: Results) -> dict[str, str]:
    def by_proxy(section: str, name: str, proxies: Iterable[str], scale: float = 1) -> list[str]:
        return [spread([value * scale for value in results.samples(section, f"{name}/{one}")]) for one in proxies]

    cpu = [
        [title, *by_proxy(section, name, PROXIES), spread(to_better_peer(results, name), 2)]
        for name, (section, title) in SCENARIOS.items()
    ]
    sizing = [
        [SCENARIOS[name][1], spread([0.5e6 / microseconds for microseconds in cpu_time(results, name, "gwnode")])]
        for name in SIZING
    ]
    latency = [
        ["64 clients", *by_proxy("latency", "cpu64", PROXIES)],
        ["16 clients, while 64 others make TLS handshakes", *by_proxy("latency", "rush", PROXIES)],
    ]
    memory = [["after the start, in MB", *by_proxy("memory", "process", ["gwnode", *PEERS], 1 / 1024)]] + [
        [f"an idle {kind.upper()} connection, in KB", *by_proxy("memory", kind, ["gwnode", *PEERS])]
        for kind in ("http", "https", "tcp")
    ]
    policies = [[title, spread(results.samples("policies", name), 2)] for name, title in POLICIES.items()]
    return {
        "cpu": table(["µs per request", *PROXIES.values(), "ratio to the better peer"], cpu),
        "sizing": table(["load", "requests per second and processor"], sizing),
        "latency": table(["99th percentile in ms", *PROXIES.values()], latency),
        "memory": table(["resident memory", "gwnode", *PEERS.values()], memory),
        "policies": table(["route with", "ratio"], policies),
    }


def outages(results: Results) -> str:
    def outage(fault: str, side: str) -> str:
        return spread(failover(results, fault, side, "outage")) + " †" * any(failover(results, fault, side, "two"))

    def of_all_faults(side: str, figure: str) -> list[float]:
        return [value for fault in FAULTS for value in failover(results, fault, side, figure)]

    def two_holders(side: str) -> str:
        rounds = of_all_faults(side, "two")
        return f"{sum(map(bool, rounds))} of {len(rounds)}" if rounds else ""

    rows = [[title, *(outage(fault, side) for side in SIDES)] for fault, title in FAULTS.items()]
    rows.append(["rounds with two holders", *map(two_holders, SIDES)])
    rows.append(["idle connections kept, in %", *(spread(of_all_faults(side, "kept")) for side in SIDES)])
    return table(["outage in ms", *(title for _, title in SIDES.values())], rows)


def connection_tables(results: Results) -> dict[str, str]:
    def by_event(section: str, columns: dict[str, str]) -> str:
        rows = [
            [title, gateway, *(spread(results.samples(section, f"{event}/{side}/{name}")) for name in columns)]
            for event, title in EVENTS.items()
            for side, gateway in GATEWAYS.items()
        ]
        return table(["event", "gateway", *columns.values()], rows)

    kinds = ("idle HTTPS", "idle TCP", "busy TCP", "busy TLS")
    new = {f"new {kind}/outage": f"new {kind}: outage in ms" for kind in ("HTTPS", "TCP")}
    lost = {
        "idle HTTPS/silent": "idle HTTPS: % not told",
        "idle HTTPS/noticed": "the others, after ms",
        "busy TLS/silent": "busy TLS: % not told",
        "busy TLS/noticed": "the others, after ms",
    }
    mix = {
        "completed": "completed",
        "failed": "failed requests",
        "cut": "cut streams",
        "lost": "lost idle connections",
        "duplicated": "repeated POSTs",
        "corrupted": "wrong bytes",
        "delay": "longest delay in ms",
    }
    loads = {
        "idle100": "new clients beside 100 idle connections",
        "idle5000": "new clients beside 5,000 idle connections",
        "busy": "500 busy connections",
    }
    moves = [
        [
            title,
            *(
                spread(results.samples("moves", f"{load}/{one}"))
                for one in ("still/longest", "move/longest", "move/failed")
            ),
        ]
        for load, title in loads.items()
    ]
    return {
        "connections": by_event("connections", new | {f"{kind}/kept": f"{kind}: % kept" for kind in kinds}),
        "notices": by_event("connections", lost),
        "mix": by_event("mix", mix),
        "moves": table(["longest request in ms", "without a move", "with a move", "failures in a move"], moves),
    }


def cluster_tables(results: Results) -> dict[str, str]:
    def cells(section: str, *names: str, decimals: int | None = None) -> list[str]:
        return [spread(results.samples(section, name), decimals) for name in names]

    limits = [
        [title, *cells("rate-limits", f"{event}/used", decimals=1), *cells("rate-limits", f"{event}/excess")]
        for event, title in {"quiet": "none", "moved": "planned move", "killed": "holder killed"}.items()
    ]
    changes = [
        ["a changed [part](../traffic/parts.md) of 10 routes", *cells("changes", "few/part")],
        ["the same with 10,000 routes in force", *cells("changes", "many/part")],
        ["the same with one node dead", *cells("changes", "many/degraded")],
    ]
    route_tasks = {
        "test": "`gwnode test` with 1,000 cases",
        "failing": "`gwnode test` if all 1,000 cases fail",
        "comment": "a dry run that changes only a comment",
        "upstream": "added by changing a route's upstream",
        "timeout": "added by changing a route's timeout",
        "add": "added by a new route",
        "remove": "added by removing a route",
        "canary": "added by a canary route",
        "defaults": "added by a `deny` in `routeDefaults`",
        "refusal": "added by a refusal that wins over all routes",
    }
    routes = [
        [title, *cells("routes", f"hosts/{name}", f"one/{name}", decimals=0)] for name, title in route_tasks.items()
    ]
    processes = {
        "cluster/leader": "the leader of three nodes",
        "cluster/follower 1": "a follower",
        "backends/leader": "the leader, checking 3,000 backends",
        "backends/follower 1": "a follower, checking 3,000 backends",
        "keepalived/sum": "keepalived with nginx",
    }
    idle = [[title, *cells("idle", f"{name}/percent", f"{name}/wakeups")] for name, title in processes.items()]
    cache = [
        ["growth of the process, with `cacheBytes` of 64 MB", spread(results.samples("cache", "memory"), unit="MB")],
        ["purging one tag among 100,000 responses", spread(results.samples("cache", "purge"), unit="ms")],
    ]
    return {
        "limits": table(["event", "% of the limit used", "requests above it, in the worst interval"], limits),
        "changes": table(["change", "ms until all nodes serve it"], changes),
        "routes": table(["ms with 10,000 routes", "on 500 hosts", "on one host"], routes),
        "idle": table(["without traffic", "% of a processor", "wake-ups per second"], idle),
        "cache": table(["cache", "result"], cache),
    }


def provenance(results: Results) -> dict[str, str]:
    measured = {name: results.sections[name] for name in SECTIONS if name in results.sections}
    dates = sorted({section.date for section in measured.values()})
    missing = ", ".join(f"`{name}`" for name in SECTIONS if name not in measured)
    sections = [
        [f"`{name}`", f"{section.seconds} s", "<br>".join(f"`{command}`" for command in section.commands)]
        for name, section in measured.items()
    ]
    return {
        "missing": f"\n\n**Not measured yet:** {missing}." if missing else "",
        "setup": table(["measured on", ", ".join(dates)], list(results.setup.items())),
        "sections": table(["section", "took", "commands"], sections),
    }


def charts(results: Results) -> dict[str, str]:
    def bar(label: str, samples: list[float], unit: str) -> Bar:
        return Bar(label, samples, median(samples, unit=unit), label.startswith("gwnode"))

    website = [bar(title, cpu_time(results, "website", proxy), "µs") for proxy, title in PROXIES.items()]
    relative = {title: to_better_peer(results, name) for name, (_, title) in SCENARIOS.items()}
    outage = {
        title: [
            bar(SIDES[side][1], failover(results, fault, side, "outage"), "ms") for side in ("lan", "1", "0.1", "0.01")
        ]
        for fault, title in EVENTS.items()
    }
    return {
        "website.svg": bar_chart("CPU time per request of the website", {"": website}),
        "cpu-time.svg": bar_chart(
            "gwnode's CPU time, relative to the better peer (dashed)",
            {"": [Bar(title, samples, median(samples, 2)) for title, samples in relative.items()]},
            reference=1,
        ),
        "failover.svg": bar_chart("Outage for new connections", outage),
    }


def write(results: Results, folder: Path) -> None:
    parts = {
        "tls_to_plain": spread(tls_to_plain(results), 2),
        "plain_to_floor": spread(plain_to_floor(results), 2),
        "outages": outages(results),
    }
    parts |= request_tables(results) | connection_tables(results) | cluster_tables(results) | provenance(results)
    text = Template(Path(__file__).with_name("page.md.in").read_text()).substitute(parts)
    folder.mkdir(parents=True, exist_ok=True)
    for name, content in ({"index.md": text} | charts(results)).items():
        (folder / name).write_text(content)


def write_headlines(results: Results, readme: Path) -> bool:
    """Replaces the table between the README's markers, and returns whether it has."""
    text, count = HEADLINES.subn(lambda found: f"{found[1]}{headlines(results)}\n{found[2]}", readme.read_text())
    if not count or not results.sections:
        return False
    readme.write_text(text)
    return True
