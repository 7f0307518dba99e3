"""Changes that overlap. A backend that never responds holds an apply in its probe."""

import contextlib
import json
import select
import socket
import struct
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from http.client import HTTPConnection

from lab.checks import check
from lab.cluster import Cluster
from lab.waiting import TIMEOUT, wait_for

TOKEN_LIMIT = 1000


def send(cluster: Cluster, node: int, method: str, path: str, body: object = None) -> HTTPConnection:
    connection = HTTPConnection(cluster.admin(node), timeout=TIMEOUT)
    connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body))
    return connection


def status_of(connection: HTTPConnection) -> int:
    with contextlib.closing(connection), connection.getresponse() as response:
        return response.status


def change(cluster: Cluster, node: int, method: str, path: str, body: object = None) -> None:
    wait_for(path, lambda: status_of(send(cluster, node, method, path, body)) < HTTPStatus.BAD_REQUEST)


def change_other_part(cluster: Cluster, node: int, text: str) -> None:
    route = {"host": "other.test", "path": "/", "respond": {"body": text}}
    change(cluster, node, "PUT", "config?part=other", {"routes": [route]})


def start_slow_apply(cluster: Cluster, backend: socket.socket, header: str = "plain") -> HTTPConnection:
    route = {"host": "slow.test", "path": "/", "upstream": "slow", "requestHeaders": {"set": {"X-Key": header}}}
    upstream = {"name": "slow", "backends": [f"127.0.0.1:{backend.getsockname()[1]}"], "health": {"type": "http"}}
    connection = send(cluster, 1, "PUT", "config?part=slow&confirm=true", {"routes": [route], "upstreams": [upstream]})
    check("the probe starts", holds=backend in select.select([backend, connection.sock], [], [], TIMEOUT)[0])
    return connection


def abandoned_apply(cluster: Cluster, backend: socket.socket) -> None:
    connection = start_slow_apply(cluster, backend)
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()
    # A node applies parts one at a time, so this waits for the abandoned one.
    change_other_part(cluster, 1, "later")
    status = status_of(send(cluster, 1, "GET", "config?part=slow"))
    check("an abandoned apply is dropped", holds=status == HTTPStatus.NOT_FOUND)


def removed_secret(cluster: Cluster, backend: socket.socket) -> None:
    change(cluster, 1, "PUT", "secrets/key", {"value": "text"})
    connection = start_slow_apply(cluster, backend, "${secret:key}")
    statuses = [status_of(send(cluster, 2, "DELETE", "secrets/key")), status_of(connection)]
    check("a secret is either removed or used", holds=statuses.count(HTTPStatus.OK) == 1)


def overtaken_apply(cluster: Cluster, backend: socket.socket) -> None:
    connection = start_slow_apply(cluster, backend)
    with contextlib.ExitStack() as probes:
        while select.select([backend, connection.sock], [], [], TIMEOUT)[0] == [backend]:
            probe, address = backend.accept()
            probes.enter_context(probe)
            change_other_part(cluster, 2, str(address))
    check("an apply succeeds although each probe is overtaken", holds=status_of(connection) == HTTPStatus.OK)


def parallel_drains(cluster: Cluster) -> None:
    drains = [send(cluster, node, "PUT", f"members/{node}/drain") for node in cluster.nodes]
    statuses = [status_of(drain) for drain in drains]
    check("at most one drain is accepted", holds=statuses.count(HTTPStatus.ACCEPTED) <= 1)
    for node in cluster.nodes:
        change(cluster, 1, "DELETE", f"members/{node}/drain")


def parallel_rotations(cluster: Cluster) -> None:
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(lambda node: cluster.run("encryption-key", "rotate", via=[node]), cluster.nodes))
    check("no rotation waits for a superseded key", holds=all(code != 1 for code, _ in results))


def expired_tokens(cluster: Cluster) -> None:
    def create(number: int) -> int:
        return status_of(send(cluster, 1, "POST", f"tokens/t{number}", {"role": "read", "ttlSeconds": 1}))

    with ThreadPoolExecutor(16) as pool:
        list(pool.map(create, range(TOKEN_LIMIT)))
    wait_for("an expired token makes room", lambda: create(TOKEN_LIMIT) < HTTPStatus.BAD_REQUEST)


def overlapping_changes(cluster: Cluster) -> None:
    for scenario in abandoned_apply, removed_secret, overtaken_apply:
        with socket.create_server(("127.0.0.1", 0)) as backend:
            scenario(cluster, backend)
    parallel_rotations(cluster)
    expired_tokens(cluster)
    parallel_drains(cluster)
