"""The examples in cluster-configs must lead clients to the right server when the servers' roles change."""

import argparse
import os
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import kubernetes_api
import kubernetes_replay
import patroni_cluster
import redis_pair
import stand_ins
from lab.process import ending_descendants

Scenario = Callable[[str, Path], None]
QUICK: dict[str, Scenario] = {
    "patroni": stand_ins.patroni,
    "redis": redis_pair.run,
    "kubernetes": stand_ins.kubernetes,
    "services": kubernetes_replay.run,
}
REAL: dict[str, Scenario] = {"patroni": patroni_cluster.run, "redis": redis_pair.run, "kubernetes": kubernetes_api.run}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--real", type=Path, metavar="FOLDER", help="the folder of `make tool-kubernetes`")
    parser.add_argument("examples", nargs="*")
    arguments = parser.parse_intermixed_args()
    scenarios = REAL if arguments.real else QUICK
    if arguments.real:
        os.environ["PATH"] += f":{arguments.real.resolve()}/bin"

    with tempfile.TemporaryDirectory() as root, ending_descendants():
        # PostgreSQL refuses to run as root, so another user must reach its folder.
        Path(root).chmod(0o755)

        def run(name: str) -> None:
            Path(root, name).mkdir()
            scenarios[name](arguments.binary, Path(root, name))

        # The quick scenarios mostly wait for health checks, whereas the real ones measure time.
        with ThreadPoolExecutor(1 if arguments.real else len(scenarios)) as pool:
            list(pool.map(run, arguments.examples or scenarios))


if __name__ == "__main__":
    main()
