"""Takes the data disks away from running nodes, and checks what clients and operators see. Argument: the binary."""

import contextlib
import http.client
import os
import re
import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.network import enter_namespaces
from lab.ports import free_ports
from lab.process import spawn, stop
from lab.troubles.disks import Storage
from lab.troubles.processes import frozen
from lab.waiting import TIMEOUT, wait_for

FAILED = "cannot write to its data directory"


class ClusterWithDisks(Cluster):
    def __init__(self, binary, folder):
        super().__init__(binary, folder)
        self.ports = dict(enumerate(free_ports(3), 1))
        self.disks = {node: Storage(Path(tempfile.mkdtemp(dir=folder))) for node in self.ports}
        self.backends = {name: f"127.0.0.1:{free_ports(1)[0]}" for name in ("first", "second")}
        self.configure([{"web": f"127.0.0.1:{port}"} for port in self.ports.values()], timing="cautious", workers=1)
        upstream = {"backends": list(self.backends.values()), "health": {"interval": "200ms", "timeout": "200ms"}}
        gateway = {
            "listeners": [{"name": "web", "port": self.ports[1]}],
            "upstreams": [{"name": "app", "algorithm": "failover", **upstream}],
            "routes": [{"path": "/api", "auth": ["key"], "respond": {"body": "ok"}}, {"path": "/", "upstream": "app"}],
        }
        self.write("gateway.json5", gateway)

    def launcher(self, node):
        return ["env", *(f"{name}={value}" for name, value in self.disks[node].environment.items())]

    def start_backend(self, name):
        command = [self.binary, "demo-backend", "--listen", self.backends[name], "--name", name]
        return spawn(command, self.folder / f"{name}.log")

    def request(self, node, path, key=""):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.ports[node], TIMEOUT)) as connection:
            connection.request("GET", path, headers={"apikey": key})
            response = connection.getresponse()
            return response.status, response.read().decode()

    def wait_for_backend(self, name):
        wait_for(
            f"responses of {name}",
            lambda: all(name in self.request(node, "/")[1] for node in self.nodes),
            ignoring=(ConnectionRefusedError,),
        )

    def wait_for_failure(self, node):
        wait_for(f"the cause in the status of node {node}", lambda: FAILED in self.run("status", via=[node])[1])
        wait_for("the metric", lambda: b"gwnode_raft_storage_failed 1\n" in self.get(node, "/metrics"))


def a_leader_without_its_disk_hands_over_and_enforces_revocations(cluster):
    cluster.check_output("consumers", "add", "acme")
    key = re.search(r"gw_\S+", cluster.check_output("consumers", "key", "acme"))[0]
    node = cluster.wait_for_leader()
    trouble = cluster.disks[node].read_only()
    cluster.wait_for_failure(node)
    wait_for("the handover", lambda: cluster.wait_for_leader() != node)
    check("the node accepts a key", holds=cluster.request(node, "/api", key)[0] == 200)
    cluster.check_output("consumers", "key", "acme", "--revoke", key[:9])
    wait_for("the revocation", lambda: cluster.request(node, "/api", key)[0] == 401)
    code, output = cluster.run("upgrade", via=[node])
    check("a reload is refused", holds=code != 0 and "data directory" in output)
    cluster.restart(node)
    cluster.wait_for_failure(node)
    wait_for(
        "the revocation after a start without a disk",
        lambda: cluster.request(node, "/api", key)[0] == 401,
        ignoring=(ConnectionRefusedError,),
    )
    return trouble


def health_checks_steer_without_the_log(cluster, first_backend):
    troubles = [disk.read_only() for disk in cluster.disks.values() if not os.path.lexists(disk.control)]
    for node in cluster.nodes:
        cluster.wait_for_failure(node)
    check("a change is refused", holds="nothing was changed" in cluster.run("consumers", "add", "refused")[1])
    stop(first_backend)
    cluster.start_backend("second")
    cluster.wait_for_backend("second")
    return troubles


def a_pause_of_the_leader_ends_no_term_while_the_disks_freeze(cluster):
    leader = cluster.wait_for_leader()
    followers = [node for node in cluster.nodes if node != leader]
    term = cluster.status(leader)["term"]
    troubles = [disk.frozen() for disk in cluster.disks.values()]
    pause = frozen([cluster.processes[leader].pid])
    wait_for("the election timeouts", lambda: not any(cluster.status(node).get("leader") for node in followers))
    pause.repair()
    cluster.wait_until_connected()
    check("the leader continues its term", holds=cluster.status(leader)["term"] == term)
    for trouble in troubles:
        trouble.repair()


def a_transfer_to_a_node_whose_disk_freezes_fails(cluster):
    leader = cluster.wait_for_leader()
    target = next(node for node in cluster.nodes if node != leader)
    trouble = cluster.disks[target].frozen()
    code, output = cluster.run("leader", "transfer", "--to", f"gw{target}")
    check("the command reports the failure", holds=code == 1 and "leadership did not move" in output)
    check("the log has the reason", holds="did not take over in time" in cluster.exits[leader].log.read_text())
    trouble.repair()


def deleted_logs_are_written_again(cluster):
    def recoveries():
        return [cluster.exits[node].log.read_text().count("up to date again") for node in cluster.nodes]

    wait_for("the recovery of all nodes", lambda: recoveries() == [1, 1, 1])
    cluster.check_output("consumers", "add", "accepted")
    truncated, *deleted = cluster.folder.glob("data*/wal/*.wal")
    os.truncate(truncated, 0)
    for path in deleted:
        path.unlink()
    wait_for("the repair on all nodes", lambda: recoveries() == [2, 2, 2])
    cluster.kill(*cluster.nodes)
    cluster.start(*cluster.nodes)
    cluster.wait_until_connected()
    consumers = cluster.check_output("consumers", "list")
    check("exactly the accepted changes are kept", holds="accepted" in consumers and "refused" not in consumers)


def main():
    enter_namespaces(or_skip="storage")
    with tempfile.TemporaryDirectory() as folder, ClusterWithDisks(sys.argv[1], Path(folder)) as cluster:
        first_backend = cluster.start_backend("first")
        cluster.start(*cluster.nodes)
        cluster.wait_until_connected()
        cluster.wait_for_backend("first")
        troubles = [a_leader_without_its_disk_hands_over_and_enforces_revocations(cluster)]
        troubles += health_checks_steer_without_the_log(cluster, first_backend)
        for trouble in troubles:
            trouble.repair()
        deleted_logs_are_written_again(cluster)
        a_transfer_to_a_node_whose_disk_freezes_fails(cluster)
        a_pause_of_the_leader_ends_no_term_while_the_disks_freeze(cluster)


main()
