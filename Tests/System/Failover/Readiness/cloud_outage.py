"""Lets a cloud's API fail, and checks which nodes count as standbys afterwards. Argument: the binary."""

import sys
import tempfile
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.network import VIP, enter_namespaces
from lab.ports import free_ports
from lab.waiting import wait_for

# The file `failing` lists the verbs that fail.
HOOK = """#!/bin/sh
cd "${0%/*}"
if grep -qw "$1" failing; then exit 2; fi
case $1 in
claim) echo "$GWNODE_NODE_ID" > holder ;;
status) grep -qx "$GWNODE_NODE_ID" holder ;;
release) sed -i "/^$GWNODE_NODE_ID$/d" holder ;;
esac
"""


def failed_claimants(cluster: Cluster) -> set[int]:
    return {
        node["id"]
        for node in cluster.status(1).get("nodes", [])
        if any(condition["name"] == "failed-claim" for condition in node.get("conditions", []))
    }


def fail_a_transfer(cluster: Cluster, verbs: str) -> None:
    (cluster.folder / "failing").write_text(verbs)
    cluster.run("leader", "transfer")
    wait_for("failed claims on all nodes", lambda: failed_claimants(cluster) == set(cluster.nodes))


def main(binary: str) -> None:
    enter_namespaces(or_skip="cloud-outage")
    with tempfile.TemporaryDirectory() as name, Cluster(binary, Path(name)) as cluster:
        hook, failing, holder = (cluster.folder / file for file in ("hook", "failing", "holder"))
        hook.write_text(HOOK)
        hook.chmod(0o755)
        failing.touch()
        holder.touch()
        port, *own_ports = free_ports(4)
        routes = [{"path": "/", "respond": {"status": 200}}]
        listeners = [{"name": "web", "port": port}]
        cluster.write("gateway.json5", {"virtualAddresses": [VIP], "listeners": listeners, "routes": routes})
        cluster.configure(
            [{"web": f"127.0.0.1:{own}"} for own in own_ports],
            virtualAddress={"provider": "exec", "command": str(hook)},
            timing="cautious",
        )
        cluster.start(*cluster.nodes)
        cluster.wait_for_status(0)

        fail_a_transfer(cluster, "claim status release")
        failing.write_text("")
        wait_for("no failed claim after an outage of the whole API", lambda: not failed_claimants(cluster))
        cluster.wait_for_status(0)

        fail_a_transfer(cluster, "claim")
        failing.write_text("")
        wait_for("a holder", holder.read_text)
        wait_for("a reason", lambda: f"could not take {VIP} when it last tried" in cluster.run("status")[1])
        check("refused claims are remembered", holds=bool(failed_claimants(cluster)))


if __name__ == "__main__":
    main(sys.argv[1])
