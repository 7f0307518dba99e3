"""Upgrades the nodes of a real cluster on loopback, one after the other, under load; nothing may be dropped.

Clients with keep-alive, clients that connect anew each time, WebSockets, long downloads and uploads go on all the time,
at the virtual address; then at three addresses that are spread over the nodes. Then with programs that can not take
over: the running node has to go on.
"""

import argparse
import asyncio
import os
import sys
import tempfile
from pathlib import Path
from subprocess import TimeoutExpired

from cutoffs import cutoffs
from failures import failures
from guards import guards, leftovers
from lab.checks import CheckError
from lab.network import Network, enter_namespaces
from lab.process import ending_descendants
from revocation import revocation
from succession import succession
from supervision import supervision
from testbed import Testbed
from upgrades import spread_upgrades, upgrades


async def main():
    parser = argparse.ArgumentParser()
    parser.add_argument("binary")
    parser.add_argument("--upgrades", type=int, default=3)
    parser.add_argument("--timing", default="wan", help="with a shorter lease a stall of the machine changes the leader")
    parser.add_argument("--engine", default="auto")
    parser.add_argument("--no-failures", action="store_true")
    parser.add_argument("--lab", action="store_true", help="with real addresses, in namespaces")
    options = parser.parse_args()
    if options.lab:
        enter_namespaces(or_skip="upgrades of real addresses", unprivileged=True)
    with tempfile.TemporaryDirectory(prefix="gwnode-upgrade-") as directory, ending_descendants():
        binary, network = os.path.abspath(options.binary), Network() if options.lab else None
        return await run(Testbed(Path(directory), binary, network, timing=options.timing, engine=options.engine), options)


async def run(cluster, options):
    try:
        await cluster.start()
        await succession(cluster)
        await supervision(cluster)
        await upgrades(cluster, options.upgrades)
        if options.lab:
            await guards(cluster)
            await leftovers(cluster)
        await spread_upgrades(cluster)
        if not options.no_failures:
            with cluster.expecting_failed_upgrades():
                await failures(cluster)
        await cutoffs(cluster)
        await revocation(cluster)
    except (CheckError, asyncio.TimeoutError, TimeoutExpired) as error:
        print(f"FAILED: {error!r}")
        print(cluster.cluster.log_tails(40))
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
