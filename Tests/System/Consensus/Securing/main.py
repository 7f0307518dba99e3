"""Clusters with hand-written node files get TLS between their nodes, and keep it. Argument: the binary."""

import contextlib
import re
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.network import VIP, Network, enter_namespaces
from lab.waiting import wait_for

FOUNDERS = (1, 2, 3)
GATEWAY = {
    "virtualAddresses": [VIP],
    "listeners": [{"name": "web", "port": 8080}],
    "routes": [{"path": "/", "respond": {"status": 204}}],
}


class Nodes(Cluster):
    """The fourth node joins later."""

    def node_file(self, node: int) -> dict[str, object]:
        file = super().node_file(node)
        peers = [peer for peer in file["peers"] if peer["id"] in (*FOUNDERS, node)]
        return file | {"peers": peers, "join": node not in FOUNDERS}

    def allow_plaintext(self, *nodes: int) -> None:
        for node in self.nodes:
            self.write(f"gw{node}.json5", self.node_file(node) | {"allowPlaintextPeers": node in nodes})

    def plaintext_problems(self, node: int = 1) -> list[dict[str, str]]:
        return [problem for problem in self.status(node).get("problems", []) if "without TLS" in problem["what"]]

    def refuses_plaintext(self, node: int) -> bool:
        settings = self.folder / f"data{node}/tls/peers"
        return settings.exists() and "plaintext refused" in settings.read_text()

    def wait_until_secured(self) -> None:
        wait_for("TLS on all nodes", lambda: all(map(self.refuses_plaintext, self.processes)))
        self.wait_for_status(0)


@contextlib.contextmanager
def configured(network: Network) -> Iterator[Nodes]:
    with tempfile.TemporaryDirectory() as folder, Nodes(sys.argv[1], Path(folder), network=network) as cluster:
        cluster.write("gateway.json5", GATEWAY)
        cluster.configure([None] * 4, workers=1, timing="cautious")
        yield cluster


def a_new_cluster_secures_itself_once_its_founders_have_met(cluster: Nodes) -> None:
    cluster.start(1, 2)
    wait_for("the missing founder", lambda: any("until gw3" in p["what"] for p in cluster.plaintext_problems()))
    cluster.kill(1, 2)
    cluster.start(*FOUNDERS)
    cluster.wait_until_secured()
    check("a restart before the meeting does not prevent it", holds=not cluster.plaintext_problems())


def a_machine_is_added_by_hand(cluster: Nodes) -> None:
    cluster.start(4)
    wait_for("the advice", lambda: "`gwnode join --config`" in "".join(cluster.logs()["gw4.log"]))
    cluster.stop(4)
    member = ["--id", "4", "--name", "gw4", "--raft", cluster.raft(4), "--admin", cluster.admin(4)]
    steps = cluster.check_output("members", "add", *member, "--ask", cluster.admin(1), via=[])
    node_file = (cluster.folder / "gw4.json5").read_text()
    cluster.fetch_certificate(4, steps)
    check("the command can be repeated", holds="nothing was changed" in cluster.fetch_certificate(4, steps))
    check("the node file stays", holds=(cluster.folder / "gw4.json5").read_text() == node_file)
    cluster.start(4)
    wait_for("four voters", lambda: [node["member"] for node in cluster.status(4).get("nodes", [])] == ["voter"] * 4)
    cluster.wait_until_secured()


def a_restored_cluster_secures_itself_without_the_old_key(cluster: Nodes) -> None:
    cluster.check_output("keys", "put", "key", "value")
    cluster.check_output("snapshot", "save", "backup")
    cluster.kill(*cluster.nodes)
    token: list[str] = []
    for node in FOUNDERS:
        shutil.rmtree(cluster.folder / f"data{node}")
        restore = ["snapshot", "restore", "backup", "--config", f"gw{node}.json5", "--yes", *token]
        token = re.findall(r"--token \S+", cluster.check_output(*restore, via=[]))[0].split()
    cluster.start(*FOUNDERS)
    cluster.wait_until_secured()
    check("it has the data", holds=cluster.check_output("keys", "get", "key") == "value")
    wait_for("a usable CA", lambda: cluster.run("join-tokens", "create")[0] == 0)


def an_existing_cluster_is_degraded_until_it_is_secured(cluster: Nodes) -> None:
    cluster.allow_plaintext(*FOUNDERS)
    cluster.start(*FOUNDERS)
    cluster.wait_for_status(0)
    check("a cluster that opts out is healthy", holds=not cluster.plaintext_problems())
    follower = next(node for node in FOUNDERS if node != cluster.status(1)["leader"])
    cluster.allow_plaintext(*(node for node in FOUNDERS if node != follower))
    cluster.restart(follower)
    problem = wait_for("a problem", lambda: [p for p in cluster.plaintext_problems() if p["severity"] == "degraded"])[0]
    check("one node that does not opt out degrades it", holds=problem["command"] == "gwnode members secure")
    check("it waits for the operator", holds=not (cluster.folder / f"data{follower}/tls").exists())
    wait_for("members secure", lambda: cluster.run("members", "secure")[0] == 0)
    cluster.wait_until_secured()


def main() -> None:
    enter_namespaces(or_skip="securing")
    network = Network(4)
    with configured(network) as cluster:
        a_new_cluster_secures_itself_once_its_founders_have_met(cluster)
        a_machine_is_added_by_hand(cluster)
        a_restored_cluster_secures_itself_without_the_old_key(cluster)
    with configured(network) as cluster:
        an_existing_cluster_is_degraded_until_it_is_secured(cluster)


main()
