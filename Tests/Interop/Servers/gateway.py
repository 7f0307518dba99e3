"""Starts a gateway with one worker, so that all clients share its connections to the backends."""

import contextlib
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from lab.cluster import Cluster
from lab.ports import free_ports
from lab.process import serving

Routes = Callable[[str], list[dict[str, object]]]


@contextlib.contextmanager
def gateway(
    binary: str, upstreams: Mapping[str, int], routes: Routes, folder: Path, protocol: str = "http1"
) -> Iterator[dict[str, int]]:
    """Yields the port of a listener for each backend."""
    numbers = free_ports(len(upstreams))
    ports = dict(zip(upstreams, numbers, strict=True))
    configuration = {
        "listeners": [{"name": name, "port": port, "http2": True} for name, port in ports.items()],
        "routes": [route for name in ports for route in routes(name)],
        "upstreams": [
            {"name": name, "backends": [f"127.0.0.1:{port}"], "health": {"type": "none"}, "protocol": protocol}
            for name, port in upstreams.items()
        ],
    }
    cluster = Cluster(binary, folder)
    cluster.write("gateway.json5", configuration)
    cluster.configure([{name: f"127.0.0.1:{port}" for name, port in ports.items()}], virtualAddress=None, workers=1)
    with serving([binary, "run", "--config", str(folder / "gw1.json5")], numbers[-1], folder):
        yield ports
