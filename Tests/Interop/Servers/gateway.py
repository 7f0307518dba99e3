"""Starts a gateway with one worker, so that all clients share its connections to the backends."""

import contextlib
import json
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path

from harness import free_ports
from process import serving

Routes = Callable[[str], list[dict[str, object]]]


@contextlib.contextmanager
def gateway(
    binary: str, upstreams: Mapping[str, int], routes: Routes, folder: Path, protocol: str = "http1"
) -> Iterator[dict[str, int]]:
    """Yields the port of a listener for each backend."""
    raft, admin, *others = free_ports(2 + len(upstreams))
    ports = dict(zip(upstreams, others, strict=True))
    configuration = {
        "listeners": [{"name": name, "port": port, "http2": True} for name, port in ports.items()],
        "routes": [route for name in ports for route in routes(name)],
        "upstreams": [
            {"name": name, "backends": [f"127.0.0.1:{port}"], "health": {"type": "none"}, "protocol": protocol}
            for name, port in upstreams.items()
        ],
    }
    node = {
        "cluster": "interop",
        "workers": 1,
        "node": {"id": 1, "name": "gw1"},
        "dataDirectory": str(folder / "data"),
        "listen": {name: f"127.0.0.1:{port}" for name, port in ports.items()},
        "admin": f"127.0.0.1:{admin}",
        "gatewayFile": str(folder / "gateway.json5"),
        "peers": [{"id": 1, "name": "gw1", "raft": f"127.0.0.1:{raft}", "admin": f"127.0.0.1:{admin}"}],
    }
    (folder / "gateway.json5").write_text(json.dumps(configuration))
    (folder / "gw1.json5").write_text(json.dumps(node))
    with serving([binary, "run", "--config", str(folder / "gw1.json5")], others[-1], folder):
        yield ports
