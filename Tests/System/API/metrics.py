"""The metrics of a real cluster: promtool takes the pages, and what dashboard and alert rules name is there."""
import pathlib
import re
import shutil

from lab import ROOT
from lab.checks import skip
from lab.process import run

# Told only where there are any.
RARE = {
    "gwnode_backend_selected",
    "gwnode_certificate_expiration_timestamp_seconds",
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


def check(nodes):
    # Some families are told by the leader alone.
    pages = [nodes.get(node, "/metrics").decode() for node in nodes.nodes]
    names = {re.match("[a-z_0-9]+", line)[0] for text in pages for line in text.splitlines() if line[0] != "#"}
    names |= {name.removesuffix("_bucket") for name in names}
    for file in ["alerts.yml", "grafana.json"]:
        wanted = set(re.findall(r"\b(?:gwnode|process)_[a-z_0-9]+\b", (PRODUCTION / file).read_text()))
        assert wanted and wanted <= names | RARE, f"{file} names what no node tells: {sorted(wanted - names)}"
    if not shutil.which("promtool"):
        return skip("promtool", "it is not installed; `make deps` does it")
    for text in pages:
        run("promtool", "check", "metrics", text=text)
    run("promtool", "check", "rules", PRODUCTION / "alerts.yml")
    run("promtool", "test", "rules", pathlib.Path(__file__).with_name("alerts.yml"))
    print(f"metrics: {len(names)} names, all that the alert rules and the Grafana dashboard use among them")
