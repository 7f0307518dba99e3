"""The metrics of a real cluster: promtool takes the pages, and what dashboard and alert rules name is there."""

import json
import pathlib
import re
import shutil
import tempfile

from lab import ROOT
from lab.checks import skip
from lab.process import run

# Told only where there are any.
RARE = {
    "gwnode_revocation_list_next_update_timestamp_seconds",
    "gwnode_backend_selected",
    "gwnode_certificate_expiration_timestamp_seconds",
    "gwnode_certificate_start_timestamp_seconds",
    "gwnode_consumer_refused_total",
    "gwnode_consumer_responses_total",
    "gwnode_response_codes_total",
    "gwnode_route_errors_total",
    "gwnode_route_failing",
    "gwnode_route_request_duration_seconds_bucket",
    "gwnode_route_responses_total",
    "gwnode_upstream_failing",
}
PRODUCTION = ROOT / "cluster-configs/production"
CASES = pathlib.Path(__file__).with_name("alerts.yml")
METRIC = r"\b(?:gwnode|process)_[a-z_0-9]+\b"


def cluster_of(series):
    return "".join(re.findall(r'cluster="(\w+)"', series))


def results():
    """Yields the metrics that a cluster has and the alerts that fire for it, for each result that the cases expect."""
    for case in CASES.read_text().split("- name: ")[1:]:
        inputs = re.findall(r"series: '(\w+)(.*?)'", case)
        for result in case.split("- eval_time: ")[1:]:
            # Only this query lists every alert, and so shows that the others are silent.
            if not re.search(r"expr: [*&]firing", result):
                continue
            alerts = re.findall(r'alertname="(\w+)"(.*)', result)
            for cluster in {cluster_of(labels) for _, labels in inputs}:
                # The label `cluster` of gwnode_info is its own, and not that of the target.
                metrics = {name for name, labels in inputs if name == "gwnode_info" or cluster_of(labels) == cluster}
                yield metrics, {name for name, labels in alerts if cluster_of(labels) == cluster}


def check_alert_cases():
    expected = list(results())
    rules = re.sub(r"(?m)^ *#.*", "", (PRODUCTION / "alerts.yml").read_text()).split("- alert: ")[1:]
    assert rules, "alerts.yml has no alerts"
    for rule in rules:
        alert = rule.split()[0]
        needed = set(re.findall(METRIC + r"|\bup\b", rule.split("labels:")[0]))
        assert any(alert in firing for _, firing in expected), f"no case makes {alert} fire"
        assert any(needed <= metrics and alert not in firing for metrics, firing in expected), (
            f"no case has {sorted(needed)} and keeps {alert} silent"
        )
        assert "$labels.cluster" in rule, f"{alert} does not name its cluster"


def dashboard_queries():
    dashboard = json.loads((PRODUCTION / "grafana.json").read_text())
    queries = [annotation["expr"] for annotation in dashboard["annotations"]["list"]]
    for panel in dashboard["panels"]:
        for target in panel["targets"]:
            assert panel["type"] != "stat" or target.get("instant"), f"{panel['title']} keeps showing an old value"
            queries.append(target["expr"])
    for query in queries:
        assert not re.search(METRIC + r'(?!\{cluster="\$cluster")', query), f"this query mixes clusters: {query}"
    return queries


def check_syntax(queries):
    rules = [{"record": "panel", "expr": query.replace("$__rate_interval", "1m")} for query in queries]
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"groups": [{"name": "dashboard", "rules": rules}]}, file)
        file.flush()
        run("promtool", "check", "rules", "--lint=none", file.name)


def check(nodes):
    # Some families are told by the leader alone.
    pages = [nodes.get(node, "/metrics").decode() for node in nodes.nodes]
    names = {re.match("[a-z_0-9]+", line)[0] for text in pages for line in text.splitlines() if line[0] != "#"}
    names |= {name.removesuffix("_bucket") for name in names}
    for file in ["alerts.yml", "grafana.json"]:
        wanted = set(re.findall(METRIC, (PRODUCTION / file).read_text()))
        assert wanted, f"{file} names no metric"
        assert wanted <= names | RARE, f"{file} names what no node tells: {sorted(wanted - names - RARE)}"
    check_alert_cases()
    queries = dashboard_queries()
    if not shutil.which("promtool"):
        skip("promtool", "it is not installed; `make deps` does it")
        return
    for text in pages:
        run("promtool", "check", "metrics", text=text)
    run("promtool", "check", "rules", PRODUCTION / "alerts.yml")
    run("promtool", "test", "rules", CASES)
    check_syntax(queries)
    print(f"metrics: {len(names)} names, all that the alert rules and the Grafana dashboard use among them")
