"""Calls a service at a virtual address while leadership moves, a node is upgraded, and the leader is killed.

moves.py LIBRARY BINARY URL. No call may fail in a planned move, unless its library gives it up when it hears of the
move. Those under way in a killed gateway may.
"""

import contextlib
import json
import os
import select
import signal
import sys
import tempfile
from pathlib import Path
from urllib.parse import SplitResult, urlsplit
from urllib.request import urlopen

from callers import SECONDS, Callers
from cluster import Cluster
from harness import ending_descendants

CALLERS, MOVES = 4, 3


def gateway_file(port: int, service: SplitResult) -> str:
    return (
        f'{{ virtualAddresses: ["127.0.0.97"], listeners: [{{ name: "web", port: {port}, http2: true }}],'
        f' routes: [{{ path: "/", upstream: "calls", rewrite: {{ host: "{service.hostname}" }} }}],'
        f' upstreams: [{{ name: "calls", backends: ["{service.netloc}"],'
        ' protocol: "http2", health: { type: "none" } }] }'
    )


def leader(cluster: Cluster) -> int:
    """Once one node, and no other, says that it leads."""
    leaders: list[int] = []

    def is_known() -> bool:
        leaders[:] = [node for node in (1, 2, 3) if cluster.status(node).get("leader") == node]
        return len(leaders) == 1

    cluster.wait("a leader", is_known)
    return leaders[0]


def kill(cluster: Cluster, node: int) -> None:
    """Returns when it has ended. After an upgrade it is another process than the one that was started."""
    with urlopen(f"http://127.0.0.1:{cluster.admin_ports[node - 1]}/v1/node", timeout=SECONDS) as answer:
        process = os.pidfd_open(json.load(answer)["pid"])
    signal.pidfd_send_signal(process, signal.SIGKILL)
    assert select.select([process], [], [], SECONDS)[0], f"gw{node} does not end"
    os.close(process)


def main() -> None:
    library, binary, url = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="gwnode-moves-") as folder, ending_descendants():
        # A stall of the machine must not move the address: calls may fail in a move that was not planned.
        cluster = Cluster(folder, timing="wan")
        Path(folder, "gateway.json5").write_text(gateway_file(cluster.port, urlsplit(url)))
        for node in (1, 2, 3):
            cluster.start(node, binary)
        cluster.wait_until_whole()
        callers = Callers(library, f"127.0.0.97:{cluster.port}", CALLERS)
        with contextlib.closing(callers):
            callers.wait_for_rounds()
            for _ in range(MOVES):
                cluster.ask(binary, "leader", "transfer")
                callers.wait_for_rounds()
            # The program takes its own place. Connections end in the old process when their calls do.
            code, output = cluster.run(binary, "upgrade", node=leader(cluster))
            assert code == 0, output
            callers.wait_for_rounds()
            cluster.ask(binary, "leader", "transfer")
            callers.wait_for_rounds()
            # grpclib closes its connection at any GOAWAY, with the call that is under way. A move has one at its
            # start and one at its end, and one more if the client comes back at that moment.
            planned = len(callers.interrupted)
            most = 3 * CALLERS * (MOVES + 2) if library == "grpclib" else 0
            assert planned <= most, f"{planned} calls failed in planned moves: {callers.interrupted[:5]}"
            kill(cluster, leader(cluster))
            callers.wait_for_rounds()
            # The dying gateway can still take the connection that follows.
            assert len(callers.interrupted) - planned <= 2 * CALLERS, callers.interrupted[planned:][:20]


main()
