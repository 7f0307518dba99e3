"""A revoked key closes its WebSocket wherever that has gone, and a node that was down never accepts the key."""

import contextlib
import re
import socket
import socketserver
import sys
import tempfile
import threading
from pathlib import Path

import testbed
from events import Event, cause
from lab.checks import CheckError, check
from lab.network import VIP, enter_namespaces
from lab.process import ending_descendants

EVENTS = [Event.CRASH, Event.KILL, Event.TRANSFER, Event.UPGRADE]
OWN_PORT = 8081


class Echo(socketserver.BaseRequestHandler):
    def handle(self):
        with contextlib.suppress(OSError):
            self.request.recv(4096)
            self.request.sendall(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            while data := self.request.recv(4096):
                self.request.sendall(data)


def gateway_file(network):
    backends = [f"{testbed.BACKEND[0]}:{testbed.BACKEND[1]}"]
    own_addresses = [network.address(n) for n in network.numbers]
    return {
        "virtualAddresses": [VIP],
        "listeners": [
            {"name": "web", "port": testbed.PORT},
            {"name": "own", "port": OWN_PORT, "addresses": own_addresses},
        ],
        "routes": [{"path": f"/{name}", "upstream": name, "auth": ["key"]} for name in ("moves", "stays")],
        "upstreams": [
            {"name": "moves", "backends": backends, "sourceAddress": "virtual"},
            {"name": "stays", "backends": backends},
        ],
    }


def add_consumer(cluster, name):
    cluster.order(1, "consumers", "add", name)
    return re.search(r"gw_\w+", cluster.check_output("consumers", "key", name))[0]


def upgrade(address, path, key):
    connection = socket.create_connection(address, 30)
    fields = f"Host: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\napikey: {key}\r\n"
    connection.sendall(f"GET {path} HTTP/1.1\r\n{fields}\r\n".encode())
    return connection, int(connection.recv(4096).split()[1])


def open_websocket(path, key):
    connection, status = upgrade((VIP, testbed.PORT), path, key)
    if status != 101:
        raise CheckError(f"the upgrade at {path} got {status}")
    return connection


def echoes(connection):
    with contextlib.suppress(ConnectionError):
        connection.sendall(b"x")
        return connection.recv(1) == b"x"
    return False


def guarded(cluster, n):
    return int(re.search(rb"(?m)^gwnode_client_connections_guarded (\d+)$", cluster.get(n, "/metrics"))[1])


def revoke_after(event, cluster, kept_key):
    """The WebSockets to `stays` remain in the previous holder or process, if that lives on."""
    holder = cluster.wait_until("one machine has the address", cluster.holders)[VIP]
    others = [n for n in cluster.nodes if n != holder]
    key = add_consumer(cluster, "leaver")
    paths = ["/moves", "/stays"] if event.is_planned else ["/moves"]
    kept, revoked = ([open_websocket(path, each) for path in paths] for each in (kept_key, key))
    cluster.wait_until("the guard has the tunnels", lambda: guarded(cluster, holder) >= 2)
    if event is Event.CRASH:
        cluster.wait_until("the others know the tunnels", lambda: all(cluster.known(n) >= 2 for n in others))
    mend = cause(event, holder, cluster)
    if not event.keeps_the_addresses:
        cluster.wait_until("the address moves", lambda: (cluster.holders() or {}).get(VIP) in others)
    check(f"{event.value}: all WebSockets continue", holds=all(map(echoes, kept + revoked)))
    cluster.order(others[0], "consumers", "remove", "leaver")
    cluster.wait_until("the revoked WebSockets close", lambda: not any(map(echoes, revoked)), seconds=30)
    check(f"{event.value}: only the revoked ones close", holds=all(map(echoes, kept)))
    for connection in kept + revoked:
        connection.close()
    mend()

    def first_status():
        with contextlib.suppress(OSError):
            connection, status = upgrade((cluster.network.address(holder), OWN_PORT), "/stays", key)
            connection.close()
            return status

    status = cluster.wait_until("the node serves", first_status, pause=0.001)
    check(f"{event.value}: the node's first answer refuses the key", holds=status == 401)
    cluster.wait_until_well()


def main():
    enter_namespaces(or_skip="revocations after moves")
    with tempfile.TemporaryDirectory(prefix="gwnode-moves-", dir="/var/tmp") as directory, ending_descendants():
        network = testbed.DualStackNetwork(3)
        backend = socketserver.ThreadingTCPServer(testbed.BACKEND, Echo)
        backend.daemon_threads = True
        threading.Thread(target=backend.serve_forever, daemon=True).start()
        cluster = testbed.Nodes(network, directory, str(Path(sys.argv[1]).resolve()), gateway_file(network))
        try:
            cluster.wait_until_well()
            kept_key = add_consumer(cluster, "stayer")
            for event in EVENTS:
                revoke_after(event, cluster, kept_key)
        except (OSError, CheckError) as failure:
            print(cluster.log_tails(30))
            print(f"FAILED: {failure}")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
