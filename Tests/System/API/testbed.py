"""Three nodes of one cluster on free ports of this machine, for as long as a `with` lasts."""
import contextlib
import json
import pathlib
import secrets
import shutil
import subprocess
import tempfile
import time
import urllib.request

from harness import ending_descendants, free_ports

GATEWAY = """// what the cluster serves
{
    virtualAddresses: ["127.0.0.100"],
    listeners: [{ name: "web", port: %d }],
    routes: [
        { path: "/", upstream: "app" },
        { path: "/split", split: [{ upstream: "app", weight: 9 }, { upstream: "spare" }] },
    ],
    upstreams: [
        {
            name: "app",
            // the two that are always there
            backends: [{ address: "127.0.0.1:1" }, { address: "127.0.0.1:2", weight: 2 }],
            health: { type: "none" },
        },
        { name: "spare", algorithm: "failover", backends: [{ address: "127.0.0.1:6" }], health: { type: "none" } },
    ],
}
"""


class Cluster:
    def __init__(self, binary, timing="wan"):
        """Three nodes on a busy machine: unless that is what is tested, a dead one need not be noticed fast."""
        self.binary = binary
        self.timing = timing

    def __enter__(self):
        self.directory = pathlib.Path(tempfile.mkdtemp(prefix="gwnode-api-"))
        ports = free_ports(10)
        self.token_file = self.directory / "token"
        self.token_file.touch(mode=0o600)
        self.token_file.write_text(secrets.token_hex(32))
        self.admins = [f"http://127.0.0.1:{port}" for port in ports[3:6]]
        self.gateways = [f"http://127.0.0.1:{port}" for port in ports[6:9]]
        (self.directory / "gateway.json5").write_text(GATEWAY % ports[9])
        peers = [
            {"id": i + 1, "name": f"gw{i + 1}", "raft": f"127.0.0.1:{ports[i]}", "admin": f"127.0.0.1:{ports[3 + i]}"}
            for i in range(3)
        ]
        with contextlib.ExitStack() as stack:
            stack.enter_context(ending_descendants())
            self.nodes = [self.start(peer, peers, ports[6 + i]) for i, peer in enumerate(peers)]
            self.wait()
            self.processes = stack.pop_all()
        return self

    def start(self, peer, peers, web):
        file = self.directory / f"{peer['name']}.json5"
        file.write_text(json.dumps({
            "cluster": "api", "node": {"id": peer["id"], "name": peer["name"]}, "dataDirectory": f"data-{peer['id']}",
            "listen": {"web": f"127.0.0.1:{web}"}, "admin": peer["admin"], "adminToken": "token", "peers": peers,
            "virtualAddress": {"provider": "loopback"}, "timing": self.timing,
            "gatewayFile": "gateway.json5", "workers": 1}))
        return self.again(peer["id"] - 1)

    def again(self, index):
        """Starts a node that has ended, with the data it has."""
        file = self.directory / f"gw{index + 1}.json5"
        log = open(self.directory / f"gw{index + 1}.log", "ab")
        return subprocess.Popen([self.binary, "run", "--config", str(file)], stderr=log)

    def wait(self, former_leader=None):
        """Until all is as it should be, as every node sees it, and another node than that one leads."""
        deadline = time.monotonic() + 60
        waiting = list(self.admins)
        while waiting:
            try:
                healthy = self.get(waiting[0], "/v1/health")["condition"] == "healthy"
                status = self.get(waiting[0], "/v1/status")
                if healthy and status["revision"] > 0 and status.get("leader") not in (None, former_leader):
                    waiting.pop(0)
                    continue
            except OSError:
                pass
            if time.monotonic() > deadline:
                raise SystemExit(f"the cluster is not healthy after a minute; its logs are in {self.directory}")
            time.sleep(0.1)

    @property
    def authorization(self):
        return f"Bearer {self.token_file.read_text()}"

    def get(self, admin, path):
        request = urllib.request.Request(admin + path, headers={"Authorization": self.authorization})
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)

    def __exit__(self, kind, *_):
        self.processes.close()
        # What went wrong is in the logs.
        if kind is None:
            shutil.rmtree(self.directory)
