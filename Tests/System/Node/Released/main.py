"""Three nodes change from the released program to this one, back, and up again. Nothing may be lost on the way."""

import re
import sys
import tempfile
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from lab.checks import CheckError, check
from lab.cluster import Cluster, unpacked
from lab.ports import free_ports
from lab.waiting import wait_for

APPLY_WITH_MESSAGE = ("config", "apply", "next.json5", "--message", "why")
# Released versions write "can not", and later ones "cannot".
UNREADABLE = r"can ?not be read|cannot read"
PORT, *NODE_PORTS = free_ports(4)


def write_gateway_file(cluster: Cluster, name: str, routes: int) -> None:
    paths = [f"/{number}" for number in range(routes)] + ["/"]
    upstream = {"name": "app", "backends": [{"address": f"127.0.0.1:{PORT}"}], "health": {"type": "none"}}
    document = {
        "listeners": [{"name": "web", "port": PORT}],
        "routes": [{"path": path, "upstream": "app"} for path in paths],
        "upstreams": [upstream],
    }
    cluster.write(name, document)


def checksum(cluster: Cluster, node: int) -> bytes | None:
    path = cluster.folder / f"state{node}.snapshot"
    path.unlink(missing_ok=True)
    cluster.run("snapshot", "save", str(path), via=[node], binary=cluster.binaries[node])
    lines = path.read_bytes()[:4096].split(b"\n") if path.exists() else []
    return next((line for line in lines if line.startswith(b"state-checksum")), None)


def wait_until_equal(cluster: Cluster) -> None:
    """Waits until the states of all nodes have the same checksum, whichever version wrote them."""

    def are_equal() -> bool:
        checksums = {checksum(cluster, node) for node in cluster.nodes}
        return len(checksums) == 1 and None not in checksums

    wait_for("equal states on all nodes", are_equal)


def level(cluster: Cluster) -> object:
    return cluster.status(2).get("featureLevel")


def supported_level(cluster: Cluster, node: int) -> object:
    return next(member for member in cluster.status(node)["nodes"] if member["id"] == node).get("featureLevel")


def logged(cluster: Cluster, pattern: str) -> list[str]:
    return [f"{name}: {line}" for name, lines in cluster.logs().items() for line in lines if re.search(pattern, line)]


def change(cluster: Cluster, program: str, number: int) -> None:
    """Adds a route and a key with the command line of `program`."""
    write_gateway_file(cluster, "next.json5", routes=number)
    cluster.check_output("config", "apply", "next.json5", binary=program)
    cluster.check_output("keys", "put", f"turn/{number}", str(number), binary=program)
    wait_until_equal(cluster)


def roll(cluster: Cluster, to: str, numbers: range) -> None:
    """Replaces the program of one node after the other, with a change by each program in between."""
    former = cluster.binaries[1]
    for node, number in zip((3, 2, 1), numbers, strict=True):
        cluster.restart(node, to)
        cluster.wait_until_connected()
        change(cluster, to if number % 2 else former, number)


def problems(cluster: Cluster, node: int) -> str:
    return str(cluster.status(node).get("problems"))


def raise_level_beside_older_node(cluster: Cluster) -> None:
    """gw1 runs a release that supports level 2, and perhaps all levels of this build."""
    has_lower_level = supported_level(cluster, 1) != supported_level(cluster, 2)

    def knows_all_levels() -> bool:
        older = cluster.status(2).get("olderMembers")
        return ", level " in str(older) if has_lower_level else older is None

    wait_for("the level of gw1 in the status of gw2", knows_all_levels)
    wait_for("a change that needs level 2", lambda: cluster.run(*APPLY_WITH_MESSAGE)[0] == 0)
    wait_until_equal(cluster)
    wait_for("a status without problems", lambda: problems(cluster, 2) == "[]")
    check("a node that supports the cluster's level is no problem", holds=level(cluster) == 2)


def raise_level_after_last_upgrade(cluster: Cluster, new: str) -> None:
    """gw1 runs a release that supports only level 1."""
    status, output = cluster.run(*APPLY_WITH_MESSAGE)
    check(
        "a change that the released program cannot store is refused, and its node is named",
        holds=status == 1 and "gw1" in output,
    )
    check("the feature level stays", holds=level(cluster) == 1)

    cluster.restart(1, new)
    cluster.wait_until_connected()
    wait_for("no older node in the status of gw1", lambda: "olderMembers" not in cluster.status(1))
    cluster.check_output(*APPLY_WITH_MESSAGE)
    wait_until_equal(cluster)
    check("with the last node the change is taken, and the feature level has risen", holds=level(cluster) == 2)


def go_back_too_late(cluster: Cluster, old: str) -> None:
    cluster.restart(1, old)
    wait_for("both others report gw1", lambda: all("gw1 is too old" in problems(cluster, node) for node in (2, 3)))
    wait_for("another leader than gw1", lambda: cluster.status(2).get("leader") in (2, 3))
    check("a node below the cluster's level is a problem", holds=cluster.run("status", via=[2])[0] == 1)
    status, output = cluster.run("leader", "transfer", "--to", "gw1", via=[2])
    check("leadership does not move to it", holds=status != 0 and "feature level" in output)

    # gw3 misses a change, so only gw1 can win the next election.
    cluster.stop(3)
    wait_for("a change without gw3", lambda: cluster.run("keys", "put", "late", "1", via=[2])[0] == 0)
    cluster.stop(2)
    cluster.start(3)
    wait_for("gw3 leads", lambda: cluster.status(3).get("leader") == 3)
    check("a newer node takes over from it", holds=bool(logged(cluster, "asking to take over")))
    cluster.start(2)
    cluster.wait_until_connected()


def upgrade_too_late(cluster: Cluster, new: str) -> None:
    """gw1 runs the old program until it has written a snapshot without the entries that it skipped."""

    def has_snapshot() -> bool:
        with closing(HTTPConnection("127.0.0.1", cluster.admin_ports[2], timeout=30)) as connection:
            for _ in range(200):
                connection.request("PUT", "/v1/keys/filler", bytes(16000), {"Content-Type": "application/octet-stream"})
                connection.getresponse().read()
        return any((cluster.folder / "data1/snapshots").glob("*.snapshot"))

    wait_for("a snapshot of gw1", has_snapshot, timeout=300)
    cluster.restart(1, new)
    wait_for("gw2 reports gw1", lambda: "gw1: its data lacks changes" in problems(cluster, 2))
    check("a node whose snapshot lacks skipped changes is a problem after its upgrade, too", holds=True)


def main(new: str, released: str) -> None:
    with tempfile.TemporaryDirectory(prefix="gwnode-released-") as directory, Cluster(new, Path(directory)) as cluster:
        old = unpacked(released, directory)
        cluster.configure([{"web": f"127.0.0.1:{port}"} for port in NODE_PORTS], timing="cautious")
        write_gateway_file(cluster, "gateway.json5", routes=0)
        try:
            cluster.start(1, 2, 3, binary=old)
            cluster.wait_until_connected()
            knows_levels = level(cluster) is not None
            roll(cluster, new, range(1, 4))
            check("the released program and this one run side by side, and all nodes have the same state", holds=True)
            roll(cluster, old, range(4, 7))
            check("the nodes go back to the released program with all that was agreed on since", holds=True)

            for node in (3, 2):
                cluster.restart(node, new)
            cluster.wait_until_connected()
            write_gateway_file(cluster, "next.json5", routes=8)
            if knows_levels:
                raise_level_beside_older_node(cluster)
            else:
                raise_level_after_last_upgrade(cluster, new)
            for number in range(1, 7):
                check(
                    f"key {number} is there", holds=cluster.check_output("keys", "get", f"turn/{number}") == str(number)
                )
            unread = logged(cluster, UNREADABLE)
            check(f"no node skipped anything {unread[:1]}", holds=not unread)
            if not knows_levels:
                go_back_too_late(cluster, old)
                upgrade_too_late(cluster, new)
        except CheckError as error:
            sys.exit(f"FAILED: {error}\n{cluster.log_tails()}")


main(sys.argv[1], sys.argv[2])
