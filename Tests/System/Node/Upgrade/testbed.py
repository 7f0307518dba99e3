"""Three nodes, each with its own copy of the program. Blocking calls run on threads, so that the load continues."""

import asyncio
import contextlib
import json
import os
import random
import signal
from http.client import HTTPException

from backend import Backend
from lab.cluster import Cluster
from lab.network import CLIENT
from lab.ports import free_port, free_ports
from lab.process import run
from lab.waiting import wait_for


class Testbed:
    def __init__(self, directory, binary, network, **settings):
        """Without a network, the nodes and the virtual addresses are on loopback."""
        self.directory, self.backend, self.nodes = directory, Backend(), [1, 2, 3]
        self.port, self.backend_port = free_ports(2)
        if network:
            self.host, self.vips = CLIENT, [network.address(number) for number in (50, 51, 52)]
            listen = [f"{network.address(node)}:{self.port}" for node in self.nodes]
        else:
            subnet = f"127.{random.randint(1, 254)}.{random.randint(1, 254)}"
            self.host, self.vips = "127.0.0.1", [f"{subnet}.{number}" for number in random.sample(range(1, 255), 3)]
            listen = [f"127.0.0.1:{free_port()}" for _ in self.nodes]
        self.vip = self.vips[0]
        self.cluster = Cluster(binary, directory, network=network)
        self.cluster.uses_admin_sockets = True
        self.cluster.configure([{"web": address} for address in listen], workers=2, **settings)
        self.install, self.installed, self.start_node = self.cluster.install, self.cluster.installed, self.cluster.start
        self.write_gateway_file("gateway.json5")

    def write_gateway_file(self, name, **settings):
        defaults = {
            "virtualAddresses": [self.vip],
            "listeners": [{"name": "web", "port": self.port}],
            "routes": [{"path": "/", "upstream": "app"}],
            "upstreams": [{"name": "app", "backends": [{"address": f"{self.host}:{self.backend_port}"}]}],
        }
        self.cluster.write(name, defaults | settings)

    def write_node_file(self, node, **settings):
        self.cluster.write(f"gw{node}.json5", self.cluster.node_file(node) | settings)

    def count_in_log(self, node, text):
        return (self.directory / f"gw{node}.log").read_text().count(text)

    @contextlib.contextmanager
    def expecting_failed_upgrades(self):
        """Within the block, the new process of an upgrade may end."""
        self.cluster.check_exits()
        for watch in self.cluster.exits.values():
            watch.expects_failed_upgrades = True
        yield
        for watch in self.cluster.exits.values():
            watch.check()
            watch.expects_failed_upgrades = False

    async def start(self):
        await self.backend.start(self.host, self.backend_port)
        for node in self.nodes:
            self.install(node)
        self.cluster.start(*self.nodes)
        await self.wait(self.is_serving, "the cluster serves")
        await asyncio.to_thread(self.cluster.wait_out_switch_to_tls)

    async def wait(self, condition, what):
        loop = asyncio.get_running_loop()
        return await asyncio.to_thread(
            wait_for, what, lambda: asyncio.run_coroutine_threadsafe(condition(), loop).result(), 30, interval=0.02
        )

    async def get(self, node, path):
        try:
            return json.loads(await asyncio.to_thread(self.cluster.get, node, path))
        except (OSError, HTTPException):
            return None

    async def pid(self, node):
        document = await self.get(node, "/v1/node")
        return document and document["pid"]

    async def status(self):
        for node in self.nodes:
            if (status := await self.get(node, "/v1/status")) and status["quorum"]:
                return status
        return None

    async def is_serving(self):
        """As each node says: the others take a while to miss one."""
        for node in self.nodes:
            status = await self.get(node, "/v1/status")
            whole = status and status["quorum"] and all(n["alive"] for n in status["nodes"])
            if not whole or not any(a.get("holder") for a in status["virtualAddresses"]):
                return False
        return True

    async def leader_holds_the_one_address(self):
        for node in self.nodes:
            status = await self.get(node, "/v1/status")
            holders = status and {a["address"]: a.get("holder") for a in status["virtualAddresses"]}
            if not status or not status.get("leader") or holders != {self.vip: status["leader"]}:
                return False
        return True

    async def leader(self):
        async def known():
            status = await self.status()
            return status and status["leader"]

        return await self.wait(known, "there is a leader")

    async def apply(self, **settings):
        self.write_gateway_file("next.json5", **settings)
        await self.command("config", "apply", "--yes", "next.json5")

    async def command(self, *arguments):
        return await asyncio.to_thread(self.cluster.check_output, *arguments, via=[await self.leader()])

    async def holders(self):
        """Of each address, as its own holder says; None while the cluster has no quorum."""
        status = await self.status()
        return status and {a["address"]: a.get("holder") for a in status["virtualAddresses"]}

    async def upgrade(self, node):
        result = await asyncio.to_thread(self.cluster.execute, "upgrade", via=[node])
        return result.returncode, (result.stdout + result.stderr).strip()

    async def signal(self, node):
        """The same by a signal; returns when the former process has said that it is done."""
        before = self.count_in_log(node, "has taken over")
        pid = await self.pid(node)
        os.kill(pid, signal.SIGUSR2)

        async def is_replaced():
            return self.count_in_log(node, "has taken over") > before and await self.pid(node) not in (pid, None)

        await self.wait(is_replaced, "another process has taken over after SIGUSR2")

    async def guard(self, node):
        async def reported():
            status = await self.get(node, "/v1/status?stale=true")
            return status and next(n for n in status["nodes"] if n["id"] == node).get("guard", {}).get("pid")

        return await self.wait(reported, "the node reports the pid of its guard")

    async def intrude(self, node):
        """Starts a gateway of another cluster on the node's machine, which wants the same interface and address."""
        member, admin = {"id": 1, "name": "intruder"}, f"unix:{self.directory}/intruder.sock"
        peer = member | {"raft": f"{self.cluster.network.address(node)}:9101", "admin": admin}
        own = {"cluster": "intruder", "node": member, "dataDirectory": "intruder", "admin": admin, "peers": [peer]}
        shared = {key: self.cluster.node_file(node)[key] for key in ("virtualAddress", "gatewayFile")}
        self.cluster.write("intruder.json5", own | shared)
        command = [self.installed[node], "run", "--config", self.directory / "intruder.json5"]
        result = await asyncio.to_thread(run, "timeout", "60", *self.cluster.launcher(node), *command, check=False)
        return result.returncode, (result.stdout + result.stderr).strip()
