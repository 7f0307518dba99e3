"""Three nodes with an admin token, and a gateway file that has comments."""

import json

from lab.cluster import Cluster
from lab.ports import free_port
from lab.waiting import wait_for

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


class Nodes(Cluster):
    def __init__(self, binary, folder):
        super().__init__(binary, folder)
        self.authorization = f"Bearer {self.require_admin_token()}"
        (folder / "gateway.json5").write_text(GATEWAY % free_port())
        # With a shorter lease, a busy machine would change the leader.
        self.configure([{"web": f"127.0.0.1:{free_port()}"} for _ in range(3)], timing="wan", workers=1)
        self.admins = [f"http://{self.admin(node)}" for node in self.nodes]

    def wait(self, former_leader=None):
        """Waits until every node finds the cluster healthy, with a leader other than `former_leader`."""

        def is_ready(node):
            health, status = (json.loads(self.get(node, path)) for path in ("/v1/health", "/v1/status"))
            has_leader = status.get("leader") not in (None, former_leader)
            return health["condition"] == "healthy" and status["revision"] > 0 and has_leader

        wait_for("a healthy cluster", lambda: all(map(is_ready, self.nodes)), ignoring=(OSError,))
