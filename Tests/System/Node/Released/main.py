"""Under load, three nodes change from the previous release to this program and back. Nothing may be lost on the way."""

import argparse
import itertools
import re
import sys
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path

import refusals
from lab.checks import CheckError, check
from lab.cluster import unpacked
from lab.network import enter_namespaces
from lab.process import ending_descendants
from lab.waiting import wait_for
from testbed import Nodes, gateway_file, load, start_backend

RELEASED_LEVEL, NEWEST_LEVEL = 5, 6
UNREADABLE = r"cannot be read|cannot read"
Replace = Callable[[int, str], None]


class History:
    def __init__(self, cluster: Nodes, new: str, old: str) -> None:
        self.cluster, self.new, self.old = cluster, new, old
        self.keys: list[str] = []
        self.command_lines = itertools.cycle((old, new))
        site = {"path": "/site", "files": {"root": str(cluster.folder / "site"), "sendPHPSources": True}}
        cluster.write("newest.json5", gateway_file(site))
        cluster.wait_until_connected()

    def checksum(self, node: int) -> bytes | None:
        path = self.cluster.folder / f"state{node}.snapshot"
        path.unlink(missing_ok=True)
        self.cluster.run("snapshot", "save", str(path), via=[node], binary=self.cluster.binaries[node])
        lines = path.read_bytes()[:4096].split(b"\n") if path.exists() else []
        return next((line for line in lines if line.startswith(b"state-checksum")), None)

    def wait_until_equal(self) -> None:
        """Waits until the states of the running nodes have the same checksum, whichever version wrote them."""

        def are_equal() -> bool:
            checksums = set(map(self.checksum, self.cluster.processes))
            return len(checksums) == 1 and None not in checksums

        wait_for("equal states on all nodes", are_equal)

    def change(self) -> None:
        """Adds a route and a key, with the command line of each program in turn."""
        name, program = f"turn/{len(self.keys)}", next(self.command_lines)
        self.cluster.write("next.json5", gateway_file({"path": f"/{name}", "upstream": "app"}))
        self.cluster.check_output("config", "apply", "--yes", "next.json5", via=[1], binary=program)
        self.cluster.check_output("keys", "put", name, name, via=[1], binary=program)
        self.keys.append(name)
        self.wait_until_equal()

    def roll(self, replace: Replace, program: str, nodes: Iterable[int] = (3, 2, 1)) -> None:
        for node in nodes:
            replace(node, program)
            self.change()

    def upgrade_first(self, replace: Replace, node: int) -> None:
        replace(node, self.new)
        wait_for(f"level {RELEASED_LEVEL}", lambda: self.cluster.level() == RELEASED_LEVEL, ignoring=(OSError,))

    def expect_closed_gate(self, *members: str) -> None:
        """gw2 runs this program."""

        def names_members() -> bool:
            result = self.cluster.execute("config", "apply", "--yes", "newest.json5", via=[2], binary=self.new)
            if result.returncode == 0:
                raise CheckError(f"a key of the newest level is accepted beside {members}")
            return "sendPHPSources" in result.stderr and tuple(re.findall(r"(gw\d) \(", result.stderr)) == members

        # The report of a node that has just been upgraded may still be on its way.
        wait_for(f"a refusal that names {members}", names_members)
        check(f"a key of the newest level waits for {members}", holds=self.cluster.level() == RELEASED_LEVEL)

    def end_way_back(self) -> None:
        """All nodes run this program."""
        cluster = self.cluster
        version = cluster.document(1, "/v1/node")["version"]
        wait_for("the stored version of gw3", lambda: version in cluster.last_announcement(3))
        cluster.shut_down(3)
        cluster.wait_for_leader()
        self.change()
        check("the upgrade alone keeps the way back", holds=cluster.level() == RELEASED_LEVEL)
        result = cluster.execute("config", "apply", "--yes", "newest.json5", via=[1], binary=self.new)
        output = result.stdout + result.stderr
        check(
            f"with gw3 down, the key is applied and ends the way back: {output}",
            holds=result.returncode == 0 and "ends the way back" in output and cluster.level() == NEWEST_LEVEL,
        )
        cluster.start_with(3, self.new)
        self.wait_until_equal()
        check("all keys are there", holds=all(cluster.check_output("keys", "get", key) == key for key in self.keys))
        unread = [line for lines in cluster.logs().values() for line in lines if re.search(UNREADABLE, line)]
        check(f"every message and entry was readable {unread[:1]}", holds=not unread)

    def go_there_and_back(self, replace: Replace) -> None:
        self.upgrade_first(replace, 2)
        self.expect_closed_gate("gw1", "gw3")
        self.roll(replace, self.new, (3, 1))
        check("the level stays when all nodes are upgraded", holds=self.cluster.level() == RELEASED_LEVEL)
        # In place, the previous release then gets a guard of this program on gw3, and its own on the others.
        self.cluster.restart_with(3, self.new)
        self.roll(replace, self.old)
        check("the nodes go back to the previous release", holds=self.cluster.level() == RELEASED_LEVEL)
        self.roll(replace, self.new, (1, 2))
        self.expect_closed_gate("gw3")
        self.roll(replace, self.new, (3,))
        self.end_way_back()


def by_restarts(cluster: Nodes, new: str, old: str) -> None:
    history = History(cluster, new, old)
    check("the cluster starts at level 1", holds=cluster.level() == 1)
    with load():
        history.go_there_and_back(cluster.restart_with)


def in_place(cluster: Nodes, new: str, old: str) -> None:
    history = History(cluster, new, old)
    cluster.write("next.json5", gateway_file(timeouts={"keepAlive": "0s"}))
    # The level rises only once the reports of all nodes have arrived.
    wait_for("a key of the released level", lambda: cluster.run("config", "apply", "--yes", "next.json5")[0] == 0)
    check(f"the cluster starts at level {RELEASED_LEVEL}", holds=cluster.level() == RELEASED_LEVEL)
    with load():
        history.go_there_and_back(cluster.hand_over_to)


def with_one_down(cluster: Nodes, new: str, old: str) -> None:
    """Only an upgrade in place keeps the quorum of the other two."""
    history = History(cluster, new, old)
    check("the cluster starts at level 1", holds=cluster.level() == 1)
    with load():
        cluster.shut_down(3)
        cluster.wait_for_leader()
        history.change()
        history.upgrade_first(cluster.hand_over_to, 2)
        history.roll(cluster.hand_over_to, new, (1,))
        history.expect_closed_gate("gw3")
        cluster.start_with(3, new)
        history.end_way_back()


def main() -> None:
    cases = {"restarts": by_restarts, "in-place": in_place, "one-down": with_one_down, "refusals": refusals.run_all}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("released", type=Path, help="the previous release, which may be compressed with xz")
    parser.add_argument("case", choices=cases)
    options = parser.parse_args()
    enter_namespaces(or_skip="the upgrade from the previous release")
    # An upgrade is refused while the disk is slow, and /run is this test's own file system in memory.
    with tempfile.TemporaryDirectory(dir="/run") as directory, ending_descendants():
        new, old = str(options.binary.resolve()), unpacked(str(options.released.resolve()), directory)
        cluster = Nodes(old, Path(directory), size=1 if options.case == "refusals" else 3)
        start_backend()
        try:
            cases[options.case](cluster, new, old)
        except (CheckError, OSError) as error:
            sys.exit(f"FAILED: {error}\n{cluster.log_tails()}")


main()
