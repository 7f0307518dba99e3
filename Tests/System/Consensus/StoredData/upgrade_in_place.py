"""The previous release serves the data sets that a higher level would change, until their files are corrected."""

import json
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from lab.checks import CheckError, check
from lab.cluster import unpacked
from lab.network import enter_namespaces
from lab.process import ending_descendants, run
from lab.waiting import wait_for
from testbed import CORPUS, StoredCluster, backends, responds


def upgrade(cluster: StoredCluster, released: str, expected: Mapping[str, Any]) -> None:
    obstacle = expected["obstacle"]
    cluster.install(1, program=released)
    cluster.start(1)
    cluster.wait_until_connected()
    wait_for("the stored responses", lambda: all(map(responds, expected["requests"])), ignoring=(OSError,))
    process = cluster.document("/v1/node")
    cluster.install(1)
    status, output = cluster.run("upgrade", binary=released)
    check(
        f"the refusal names {obstacle['names']}: {output}",
        holds=status == 1 and all(name in output for name in obstacle["names"]),
    )
    check("the old process keeps running", holds=cluster.document("/v1/node") == process)
    check("the responses are still the same", holds=all(map(responds, expected["requests"])))
    check(f"the level stays at {expected['level']}", holds=cluster.level() == expected["level"])
    cluster.check_output("config", "apply", *obstacle["correction"], "--yes", binary=released)
    cluster.check_output("upgrade", binary=released)
    check("the corrected node is upgraded", holds=cluster.document("/v1/node")["version"] != process["version"])


def main(binary: str, released: str) -> None:
    enter_namespaces(or_skip="the upgrade of stored data")
    every = {path.parent: json.loads(path.read_text()) for path in sorted(CORPUS.glob("*/expected.json"))}
    data_sets = {folder: expected for folder, expected in every.items() if "obstacle" in expected}
    check("there are data sets", holds=bool(data_sets))
    with backends():
        for data_set, expected in data_sets.items():
            print(f"{data_set.name}:", flush=True)
            # An upgrade is refused while the disk is slow, and /run is this test's own file system in memory.
            with tempfile.TemporaryDirectory(dir="/run") as directory, ending_descendants():
                run("tar", "-xJf", data_set / "cluster.tar.xz", "--no-same-owner", "-C", directory)
                cluster = StoredCluster(binary, Path(directory), 1)
                try:
                    upgrade(cluster, unpacked(released, directory), expected)
                except CheckError as error:
                    sys.exit(f"FAILED: {error}\n{cluster.log_tails()}")


main(*sys.argv[1:])
