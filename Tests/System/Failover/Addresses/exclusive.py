"""An exclusive address follows a check program, which passes on the machine that a file names."""

import argparse
import json
import os
import tempfile
from pathlib import Path

from lab.checks import check, skip
from lab.cluster import Cluster
from lab.network import VIP, Network, addresses_of, enter_namespaces
from lab.process import ending_descendants, exit_status
from lab.waiting import wait_for

PROGRAM = """#!/bin/sh
[ -e hang-{node} ] && {{ env > environment; sleep 600 & echo $! > child; wait; }}
read primary < primary
[ "$primary" = {node} ]
"""


def gateway_file(program="primary"):
    health = {"type": "program", "name": program, "interval": "200ms", "timeout": "30s"}
    return {
        "virtualAddresses": [{"address": VIP, "needs": ["db"], "exclusive": True}],
        "upstreams": [{"name": "db", "backends": ["127.0.0.1:5432"], "health": health}],
        "withoutQuorum": "hold",
    }


def start(cluster):
    cluster.write("gateway.json5", gateway_file())
    cluster.configure([None] * 3, timing="cautious")
    for node in cluster.nodes:
        program = cluster.folder / f"check-{node}"
        program.write_text(PROGRAM.format(node=node))
        program.chmod(0o755)
        names = ["primary", "rare"] if node == 1 else ["primary"]
        cluster.settings[node]["checks"] = {name: {"path": str(program)} for name in names}
        cluster.write(f"gw{node}.json5", cluster.node_file(node))
    cluster.start(*cluster.nodes)
    cluster.wait_until_connected()


def promote(cluster, node):
    (cluster.folder / "primary").write_text(f"{node}\n")
    wait_for(
        f"the address on node {node} alone",
        lambda: all((VIP in addresses_of(f"gw{other}")) == (other == node) for other in cluster.nodes),
    )


def claims(cluster):
    return {node: (cluster.folder / f"gw{node}.log").read_text().count(f"claimed {VIP}") for node in cluster.nodes}


def wait_for_problem(cluster, text):
    wait_for(f"the problem '{text}'", lambda: text in cluster.run("status", "--format", "json")[1])


def check_upgrade(cluster, role):
    before = claims(cluster)
    cluster.check_output("upgrade", via=[1])
    promote(cluster, 1)
    check(f"an upgrade of the {role} keeps the address", holds=claims(cluster) == before)


def check_primary(cluster):
    wait_for_problem(cluster, "no running node passes")
    promote(cluster, 1)
    cluster.wait_for_status(0)
    failover = json.loads(cluster.check_output("status", "--format", "json"))["failover"]
    check("one passing node is enough for failover", holds=failover["toleratedFailures"] > 0)
    cluster.check_output("leader", "transfer", "--to", "gw1")
    check("a transfer from the primary is refused", holds="exclusive" in cluster.run("leader", "transfer")[1])
    cluster.stop(1)
    wait_for_problem(cluster, "no running node passes")
    cluster.start(1)
    promote(cluster, 1)
    cluster.wait_for_status(0)
    check_upgrade(cluster, "primary")
    cluster.check_output("node", "drain", "--yes", "gw1")
    promote(cluster, 1)
    cluster.wait_for_status(0)
    check_upgrade(cluster, "drained primary")
    counts = claims(cluster)
    check(f"only the primary has claimed: {counts}", holds=counts[1] > 0 and counts[2] == counts[3] == 0)
    promote(cluster, 2)


def check_missing_program(cluster):
    cluster.write("rare.json5", gateway_file("rare"))
    result = cluster.execute("config", "apply", "--yes", "rare.json5", via=[1])
    check("apply names a peer without the program", holds="gw2 has no program" in result.stdout + result.stderr)
    wait_for_problem(cluster, "gw2, gw3: cannot run the check program rare")
    wait_for("its release", lambda: VIP not in addresses_of("gw2"))
    cluster.check_output("config", "apply", "--yes", "gateway.json5")


def check_killed_node(cluster):
    (cluster.folder / "hang-3").touch()
    child = wait_for(
        "a hung check", lambda: int((cluster.folder / "child").read_text()), ignoring=(OSError, ValueError)
    )
    cluster.kill(3)
    wait_for("the end of the check's child", lambda: exit_status(child))
    environment = (cluster.folder / "environment").read_text()
    check("a check ends with its node, and gets no internal variable", holds="GWNODE_CRASH_FILE" not in environment)


def check_without_quorum(cluster):
    cluster.kill(2)
    for primary in (1, None, 1):
        promote(cluster, primary)
    print("ok: a lone holder follows its own check")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    binary = str(parser.parse_args().binary.resolve())
    if os.geteuid() != 0:
        skip("exclusive", "needs root")
        return
    enter_namespaces(or_skip="exclusive")
    with tempfile.TemporaryDirectory() as name, ending_descendants():
        cluster = Cluster(binary, Path(name), network=Network(3))
        try:
            start(cluster)
            check_primary(cluster)
            check_missing_program(cluster)
            check_killed_node(cluster)
            check_without_quorum(cluster)
        except AssertionError as error:
            error.add_note(cluster.log_tails(20))
            raise


if __name__ == "__main__":
    main()
