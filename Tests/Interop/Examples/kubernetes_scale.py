"""Measures how soon three nodes follow one change among 5,000 endpoints."""

import contextlib
import http.client
import selectors
import socket
import statistics
import threading
import time

from example import NODE_ADDRESSES
from kubernetes_cluster import ControlPlane
from lab.checks import check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.waiting import TIMEOUT, wait_for

SLICES = "/apis/discovery.k8s.io/v1/namespaces/big/endpointslices"
SLICE_COUNT, SLICE_SIZE, CHANGES = 50, 100, 20


def serve(port: int) -> None:
    """Plays all pods in one thread, and responds with the address that a request was sent to."""
    listener = socket.create_server(("", port), backlog=4096)
    selector = selectors.DefaultSelector()
    selector.register(listener, selectors.EVENT_READ)
    while True:
        for key, _ in selector.select():
            if key.fileobj is listener:
                selector.register(connection := listener.accept()[0], selectors.EVENT_READ, connection)
                continue
            with contextlib.suppress(OSError):
                if key.data.recv(4096):
                    address = key.data.getsockname()[0]
                    key.data.sendall(f"HTTP/1.1 200 OK\r\nContent-Length: {len(address)}\r\n\r\n{address}".encode())
                    continue
            selector.unregister(key.data)
            key.data.close()


def endpoints(number: int, unready: str = "") -> list[dict[str, object]]:
    addresses = [f"10.9.{number}.{host}" for host in range(1, SLICE_SIZE + 1)]
    return [{"addresses": [address], "conditions": {"ready": address != unready}} for address in addresses]


def run(plane: ControlPlane, binary: str) -> None:
    port, pod_port = free_ports(2)
    threading.Thread(target=serve, args=(pod_port,), daemon=True).start()
    plane.change("POST", "/api/v1/namespaces", {"metadata": {"name": "big"}})
    for number in range(1, SLICE_COUNT + 1):
        metadata = {"name": f"app-{number}", "labels": {"kubernetes.io/service-name": "app"}}
        contents = {"addressType": "IPv4", "ports": [{"port": pod_port}], "endpoints": endpoints(number)}
        plane.change("POST", SLICES, {"metadata": metadata} | contents)

    folder = plane.folder / "scale"
    folder.mkdir()
    with Cluster(binary, folder) as cluster:
        listen = [{"web": f"{address}:{port}"} for address in NODE_ADDRESSES]
        cluster.configure(listen, kubernetes={"kubeconfig": "../super-admin.conf"}, timing="cautious")
        # A sticky session shows from outside whether one particular endpoint is in use.
        upstream = {"name": "app", "backends": [{"kubernetes": "big/app"}], "sticky": {"secret": "x" * 16}}
        routes = [{"path": "/", "upstream": "app"}]
        cluster.write(
            "gateway.json5", {"listeners": [{"name": "web", "port": port}], "routes": routes, "upstreams": [upstream]}
        )
        cluster.start(*cluster.nodes)
        total = SLICE_COUNT * SLICE_SIZE

        def is_checked(node: int) -> bool:
            time.sleep(1)
            backends = [b for upstream in cluster.status(node).get("upstreams", []) for b in upstream["backends"]]
            return sum(backend["healthy"] and backend["reason"] != "not checked" for backend in backends) == total

        clients = [http.client.HTTPConnection(address, port, timeout=TIMEOUT) for address in NODE_ADDRESSES]
        try:
            wait_for(f"{total} healthy backends", lambda: all(map(is_checked, cluster.nodes)), 2 * TIMEOUT)
            seconds = measure(plane, clients)
        except Exception as error:
            error.add_note(cluster.log_tails(15))
            raise
    print("seconds to remove and to add a pod, in turn:", *(f"{value:.2f}" for value in seconds))
    summary = f"median {statistics.median(seconds):.3f} s, at most {max(seconds):.3f} s"
    check(f"with {total} endpoints, a change is in force on all nodes after: {summary}", holds=max(seconds) < 0.5)


def measure(plane: ControlPlane, clients: list[http.client.HTTPConnection]) -> list[float]:
    """Returns the time from the request to the API until the last node follows, for each change."""
    clients[0].request("GET", "/")
    response = clients[0].getresponse()
    cookie, address = response.headers["Set-Cookie"].partition(";")[0], response.read().decode()
    number = int(address.split(".")[2])

    def is_used_by(client: http.client.HTTPConnection) -> bool:
        client.request("GET", "/", headers={"Cookie": cookie})
        return client.getresponse().read().decode() == address

    seconds = []
    for is_ready in [False, True] * (CHANGES // 2):
        time.sleep(0.5)
        start = time.monotonic()
        plane.change("PATCH", f"{SLICES}/app-{number}", {"endpoints": endpoints(number, "" if is_ready else address)})
        for client in clients:
            while is_used_by(client) != is_ready and time.monotonic() < start + 10:
                time.sleep(0.005)
        seconds.append(time.monotonic() - start)
    return seconds
