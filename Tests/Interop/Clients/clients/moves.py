"""Calls a service at a virtual address while leadership moves, a node is upgraded, and the leader is killed.

moves.py LIBRARY BINARY URL. No call may fail in a planned move, unless its library cancels it on GOAWAY. Calls in
flight in a killed gateway may fail.
"""

import contextlib
import json
import signal
import sys
import tempfile
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

from callers import Callers
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.process import ending_descendants, send_signal, wait_for_exit

CALLERS, MOVES = 4, 3


def gateway_file(port: int, service: SplitResult) -> str:
    return (
        f'{{ virtualAddresses: ["127.0.0.97"], listeners: [{{ name: "web", port: {port}, http2: true }}],'
        f' routes: [{{ path: "/", upstream: "calls", rewrite: {{ host: "{service.hostname}" }} }}],'
        f' upstreams: [{{ name: "calls", backends: ["{service.netloc}"],'
        ' protocol: "http2", health: { type: "none" } }] }'
    )


def kill(cluster: Cluster, node: int) -> None:
    """Kills the node by the PID that it reports, because an upgrade replaces the process that was started."""
    pid = json.loads(cluster.get(node, "/v1/node"))["pid"]
    send_signal(signal.SIGKILL, [pid])
    wait_for_exit(pid)


def main() -> None:
    library, binary, url = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="gwnode-moves-") as folder, ending_descendants():
        # A stall of the machine must not move the address: calls may fail in a move that was not planned.
        cluster = Cluster(binary, Path(folder))
        port, *node_ports = free_ports(4)
        cluster.configure([{"web": f"127.0.0.1:{one}"} for one in node_ports], timing="wan")
        Path(folder, "gateway.json5").write_text(gateway_file(port, urlsplit(url)))
        cluster.start(1, 2, 3)
        cluster.wait_until_connected()
        callers = Callers(library, f"127.0.0.97:{port}", CALLERS)
        with contextlib.closing(callers):
            callers.wait_for_rounds()
            for _ in range(MOVES):
                cluster.check_output("leader", "transfer")
                callers.wait_for_rounds()
            # The node upgrades to the same binary. Connections end in the old process when their calls do.
            code, output = cluster.run("upgrade", via=[cluster.wait_for_leader()])
            assert code == 0, output
            callers.wait_for_rounds()
            cluster.check_output("leader", "transfer")
            callers.wait_for_rounds()
            # grpclib closes its connection at any GOAWAY, with the call that is in flight. A move has one at its
            # start and one at its end, and one more if the client comes back at that moment.
            planned = len(callers.interrupted)
            allowed = 3 * CALLERS * (MOVES + 2) if library == "grpclib" else 0
            assert planned <= allowed, f"{planned} calls failed in planned moves: {callers.interrupted[:5]}"
            kill(cluster, cluster.wait_for_leader())
            callers.wait_for_rounds()
            # The dying gateway can still take the connection that follows.
            assert len(callers.interrupted) - planned <= 2 * CALLERS, callers.interrupted[planned:][:20]


main()
