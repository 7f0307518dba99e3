"""Starts on the data directories that releases have left, and restores their backups. Nothing may be missing."""

import json
import re
import shutil
import sys
import tempfile
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from lab.checks import CheckError, check
from lab.process import ending_descendants, run
from lab.waiting import wait_for
from testbed import CHECK_MARKER, CORPUS, StoredCluster, backends, responds, served_certificate

# Every cluster rises to this level by itself, and a restored one starts at the newest.
AUTOMATIC_LEVEL, NEWEST_LEVEL = 5, 6
Expectations = Mapping[str, Any]


def eventually(what: str, poll: Callable[[], object]) -> None:
    wait_for(what, poll, ignoring=(OSError,))
    check(what, holds=True)


def presents(host: str, fingerprint: str) -> bool:
    return served_certificate(host) == fingerprint


def restore(cluster: StoredCluster, backup: Path, expected: Expectations) -> None:
    """Replaces the data directories with what the backup holds."""
    lost = (cluster.folder / "data").rename(cluster.folder / "lost")
    options = []
    if expected["backupHasKey"]:
        options = ["--passphrase-file", "passphrase"]
    elif expected["certificates"]:
        options = ["--encryption-key", str(lost / "encryption.key")]
    for node in cluster.nodes:
        command = ["snapshot", "restore", str(backup), "--config", f"gw{node}.json5", "--yes", *options]
        output = cluster.check_output(*command, via=[])
        if node == 1 and (token := re.search(r"--token (\S+)", output)):
            options += ["--token", token[1]]
    shutil.rmtree(lost)


def check_contents(cluster: StoredCluster, data_set: Path, expected: Expectations) -> None:
    shown = cluster.execute("config", "show").stdout
    check("the configuration is the same", holds=shown == (data_set / "config-shown.json5").read_text())
    revisions = [entry["revision"] for entry in cluster.document("/v1/config/history")["revisions"]]
    check(f"the history has its revisions {revisions}", holds=revisions == expected["revisions"])
    names = [entry["key"] for entry in cluster.document("/v1/keys")["keys"]]
    keys = {name: cluster.get(1, f"/v1/keys/{name}").hex() for name in names}
    check(f"the keys {names} have their values", holds=keys == expected["keys"])
    tokens = [token["name"] for token in cluster.document("/v1/tokens")["tokens"]]
    check(f"the admin tokens are {expected['tokens']}", holds=tokens == expected["tokens"])
    eventually(f"the backends are {expected['backends']}", lambda: cluster.backend_settings() == expected["backends"])
    for request in expected["requests"]:
        eventually(f"{request['path']} gets {request['status']}", partial(responds, request))
    for host, fingerprint in expected["certificates"].items():
        eventually(f"{host} has its certificate", partial(presents, host, fingerprint))


def check_node_data(cluster: StoredCluster, expected: Expectations) -> None:
    """Checks what only the data directories keep, and a restore does not."""
    check(f"the drained nodes are {expected['drained']}", holds=cluster.drained_nodes() == expected["drained"])
    for stored in expected.get("quotas", []):
        quotas = json.loads(cluster.check_output("limits", stored["consumer"], "--format", "json"))["quotas"]
        quota = next(quota for quota in quotas if quota["limit"] == stored["limit"])
        used = stored["used"] if quota["resetsAt"] == stored["resetsAt"] else 0
        check(f"{used} requests of the quota {stored['limit']} are used", holds=quota["used"] == used)


def clear_obstacle(cluster: StoredCluster, expected: Expectations) -> None:
    """A higher level would change what this configuration does, so the level must wait for a correction."""
    obstacle = expected["obstacle"]

    def is_reported() -> bool:
        problems = json.loads(cluster.execute("status", "--format", "json").stdout)["problems"]
        return any(all(name in problem["what"] for name in obstacle["names"]) for problem in problems)

    eventually(f"a problem names {obstacle['names']}", is_reported)
    if obstacle["runsCheck"]:
        (cluster.folder / CHECK_MARKER).unlink(missing_ok=True)
        eventually("the check program still runs", (cluster.folder / CHECK_MARKER).exists)
    check("the responses are still the same", holds=all(map(responds, expected["requests"])))
    check(f"the level stays at {expected['level']}", holds=cluster.level() == expected["level"])
    cluster.check_output("config", "apply", *obstacle["correction"], "--yes")
    eventually("the problem ends with the correction", lambda: not is_reported())


def open_data_set(binary: str, data_set: Path, folder: Path, *, from_backup: bool) -> None:
    expected = json.loads((data_set / "expected.json").read_text())
    run("tar", "-xJf", data_set / "cluster.tar.xz", "--no-same-owner", "-C", folder)
    with StoredCluster(binary, folder, len(list(folder.glob("gw?.json5")))) as cluster:
        try:
            if from_backup:
                restore(cluster, data_set / "cluster.snapshot", expected)
            cluster.start(*cluster.nodes)
            cluster.wait_until_connected()
            check_contents(cluster, data_set, expected)
            if not from_backup:
                check_node_data(cluster, expected)
            if "obstacle" in expected:
                clear_obstacle(cluster, expected)
            elif from_backup:
                check("the cluster is at the newest level", holds=cluster.level() == NEWEST_LEVEL)
            eventually(f"the level reaches {AUTOMATIC_LEVEL} by itself", lambda: cluster.level() >= AUTOMATIC_LEVEL)
        except CheckError as error:
            sys.exit(f"FAILED: {error}\n{cluster.log_tails()}")


def main(binary: str, source: str, *names: str) -> None:
    """`source` is "directories" or "backups". Without names, this opens every data set."""
    from_backup = {"directories": False, "backups": True}[source]
    every = sorted(path.parent for path in CORPUS.glob("*/expected.json"))
    check("there are data sets", holds=bool(every))
    with backends():
        for data_set in [CORPUS / name for name in names] or every:
            print(f"{data_set.name}, from its {source}:", flush=True)
            with tempfile.TemporaryDirectory(prefix="gwnode-stored-") as directory, ending_descendants():
                open_data_set(binary, data_set, Path(directory), from_backup=from_backup)


main(*sys.argv[1:])
