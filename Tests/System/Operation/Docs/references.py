"""Writes the references for metrics, log events and the admin API, and checks that they are complete."""

import http.client
import json
import re
import tempfile
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any, NamedTuple

import declarations
from lab import ROOT
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.waiting import TIMEOUT, wait_for

METRICS, EVENTS, API = PAGES = [ROOT / f"docs/reference/{name}.md" for name in ("metrics", "log-events", "api")]
MARKER = "<!-- The tables below are written by `Tests/run docs -- --record`. -->\n"

# A metric belongs to the first section whose pattern matches its name after the prefix.
METRIC_SECTIONS = {
    "Requests and responses": r"requests_|response|retries|mirrors|rate_limited|route_|consumer_",
    "Upstreams and backends": r"upstream_|backend_|name_",
    "Client connections": r"client_|connection_|http2_|tcp_|proxy_protocol_",
    "TLS and certificates": r"tls_|certificate_|revocation_|acme_",
    "Caching, compression and buffering": r"cache_|compression_|buffering_",
    "Failover and virtual IPs": r"virtual_|failover_|forwarding_|anycast|drained|holds_|safe_",
    "Raft": r"raft_",
    "Node and process": r"",
}
# The messages of these events consist mostly of variables, so the reference describes them instead.
MEANINGS = {
    "address-hook-failed": "The address hook failed.",
    "backend-failed": "A request to a backend failed.",
    "backend-health-changed": "The cluster's verdict on a backend's health changed.",
    "backend-mode-changed": "A backend was enabled, drained or disabled.",
    "backend-not-granted": "A backend is outside what its part may use, or leads back to the gateway.",
    "backend-selected": "A failover upstream has selected a backend.",
    "change-requested": "This node received a change through the admin API; `name` is the operation.",
    "consumer-changed": "A consumer or one of its credentials changed.",
    "crash-report-found": "The node has crashed in the last 24 hours; the message repeats the report.",
    "crashed": "The gateway or the guard is crashing; the message has the signal and a backtrace.",
    "endpoints-changed": "The endpoints of a Kubernetes service changed.",
    "gateway-file-differs": "The gateway file was edited but not applied.",
    "issuer-failed": "The discovery document of an OIDC issuer cannot be read.",
    "kubernetes-failed": "The endpoints of a Kubernetes service cannot be read.",
    "leader-elected": "A node was elected leader.",
    "listener-failed": "A listener cannot be opened; the node keeps trying.",
    "name-failed": "The DNS name of a backend, a peer or another server cannot be resolved.",
    "name-resolved": "A backend's DNS name resolves to other addresses.",
    "node-crashed": "The gateway or the guard of a node has crashed.",
    "node-started": "The node has started.",
    "problem-ended": "A problem is gone.",
    "problem-improved": "A problem has become less severe.",
    "problem-started": "A problem has lasted long enough to be reported.",
    "problem-worsened": "A problem has become more severe, or has spread.",
    "requests-failing": "Most requests to a route or an upstream fail.",
    "sign-in-failed": "An OIDC sign-in failed.",
    "sign-in-incomplete": "An OIDC sign-in succeeded, but `reason` says what it lacks.",
}


class Observed(NamedTuple):
    """What a running cluster shows."""

    openapi: dict[str, Any]
    metrics: str
    events: set[str]


def observe(binary: Path) -> Observed:
    with tempfile.TemporaryDirectory() as folder, Cluster(str(binary), Path(folder)) as cluster:
        *ports, backend = free_ports(4)
        gateway = {
            "listeners": [{"name": "web", "port": ports[0]}],
            "routes": [{"path": "/", "upstream": "app"}],
            "upstreams": [{"name": "app", "backends": [{"address": f"127.0.0.1:{backend}"}]}],
        }
        cluster.write("gateway.json5", gateway)
        cluster.configure([{"web": f"127.0.0.1:{port}"} for port in ports], logFormat="json")
        cluster.start(*cluster.nodes)
        cluster.wait_until_connected()
        cluster.check_output("tokens", "create", "reader", "--role", "read")
        # Routes have metrics only after a request. This one fails, because nothing listens on the backend's port.
        with closing(http.client.HTTPConnection("127.0.0.1", ports[0], timeout=TIMEOUT)) as client:
            client.request("GET", "/")
            client.getresponse()
        wait_for("the metrics of a route", lambda: b"gwnode_route_errors_total" in cluster.get(1, "/metrics"))
        metrics = "".join(cluster.get(node, "/metrics").decode() for node in cluster.nodes)
        events = {event["kind"] for event in json.loads(cluster.get(1, "/v1/events"))["events"]}
        events |= set(re.findall(r'"event":"([^"]+)"', str(cluster.logs())))
        return Observed(json.loads(cluster.get(1, "/v1/openapi.json")), metrics, events)


def code(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def tables(columns: Sequence[str], sections: dict[str, list[list[str]]]) -> str:
    text = ""
    for title, rows in sections.items():
        lines = dict.fromkeys(" | ".join(cell.replace("|", r"\|") for cell in row) for row in [columns, *rows])
        header, *body = (f"| {line} |\n" for line in lines)
        text += f"\n## {title}\n\n{header}{'|---' * len(columns)}|\n{''.join(body)}"
    return text


def metric_tables() -> str:
    sections: dict[str, list[list[str]]] = {title: [] for title in METRIC_SECTIONS}
    for metric in sorted(declarations.metrics()):
        title = next(title for title, start in METRIC_SECTIONS.items() if re.match(rf"[a-z]+_({start})", metric.name))
        sections[title].append([code([metric.name]), metric.type, code(metric.labels), metric.help])
    return tables(["metric", "type", "labels", "meaning"], sections)


def meaning(name: str, message: str) -> str:
    return MEANINGS.get(name, f"“{message}”".replace("……", "…"))


def event_tables() -> str:
    sections: dict[str, list[list[str]]] = {"Errors": [], "Warnings": [], "Information": []}
    titles = dict(zip(("error", "warning", "info"), sections, strict=True))
    for event in sorted(declarations.log_events()):
        sections[titles[event.level]].append(
            [code([event.name]), code(event.fields), meaning(event.name, event.message)]
        )
    changes = [
        [code([event.name]), "yes" if event.is_logged else "", meaning(event.name, event.message)]
        for event in sorted(declarations.cluster_events())
    ]
    logged = tables(["event", "fields", "message or meaning"], sections)
    return logged + tables(["event", "logged as `change`", "message or meaning"], {"Cluster events": changes})


def api_tables(openapi: dict[str, Any]) -> str:
    sections: dict[str, list[list[str]]] = {tag["name"].capitalize(): [] for tag in openapi["tags"]}
    for path, operations in sorted(openapi["paths"].items()):
        for method in sorted(operations, key=["get", "post", "put", "delete"].index):
            operation = operations[method]
            role = re.sub(r"^Needs (the role )?|( for the whole cluster)?\.$", "", operation["description"])
            role = re.sub(r"\b(read|register|operate|preview|configure|admin)\b", r"`\1`", role)
            query = [one["name"] for one in operation.get("parameters", []) if one["in"] == "query"]
            summary = operation["summary"] + (f" Query: {code(query)}." if query else "")
            sections[operation["tags"][0].capitalize()].append([f"`{method.upper()} {path}`", role, summary])
    return tables(["request", "role", "meaning"], sections)


def required_rows(observed: Observed) -> Iterator[tuple[Path, str]]:
    """Yields the start of each row that must exist. This shares no pattern with the generator, which could miss one."""
    source = "".join(declarations.sources())
    for name in re.findall(r'"(gwnode_\w+)"', source):
        yield METRICS, f"| `{name}` |"
    # The alert rules also use the names that Sources interpolates.
    for name in re.findall(r"\bgwnode_\w+", (ROOT / "cluster-configs/production/alerts.yml").read_text()):
        yield METRICS, f"| `{re.sub('_(bucket|sum|count)$', '', name)}` |"
    for name, kind, sample in re.findall(r"^# TYPE (\S+) (\S+)\n(.*)", observed.metrics, re.MULTILINE):
        labels = [label for label in re.findall(r'[{,](\w+)="', sample) if label != "le"]
        yield METRICS, f"| `{name}` | {kind} | {code(labels)} |"
    arguments = re.findall(r"\.event\(([^)]*)", source)
    enums = re.findall(r"(?s)enum \w+Event(?:Kind)?:.*?\n}", "".join(declarations.sources("Gateway/State")))
    for name in {*re.findall(r'"(\w+(?:-\w+)+)"', "".join(arguments + enums)), *observed.events}:
        yield EVENTS, f"| `{name}` |"
    for method, path in re.findall(r'\(\.(\w+), "(/[^"]*)"\)', "".join(declarations.sources("Gateway/Admin"))):
        yield API, f"| `{method.upper()} {path.replace('...', '')}` |"


def check(binary: Path, *, record: bool = False) -> list[str]:
    observed = observe(binary)
    problems = []
    for page, generated in ((METRICS, metric_tables()), (EVENTS, event_tables()), (API, api_tables(observed.openapi))):
        text = page.read_text()
        right = text.partition(MARKER)[0] + MARKER + generated
        if record:
            page.write_text(right)
        elif text != right:
            problems.append(f"{page}: the tables are out of date; use --record")
    texts = {page: page.read_text() for page in PAGES}
    missing = {(page, row) for page, row in required_rows(observed) if f"\n{row}" not in texts[page]}
    return problems + [f"{page}: no row starts with {row}" for page, row in sorted(missing)]
