"""A cluster from `init` and `join`, or from written node files if peers have host names."""

import contextlib
import json
import signal
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from databases import DATABASE_PORT, Databases
from figures import Status
from lab.machines import Machine
from lab.network import VIP, pids
from lab.process import send_signal, spawn
from lab.troubles.processes import status_field
from lab.waiting import wait_for
from servers import PHP_ROOT, Server
from side import Side
from website import HOST, SECOND_VIP, Backend, Website

STATUS_TIMEOUT = 6
# A node has this long to open its admin socket.
START_SECONDS = 1


def database_upstream(website: Website, kind: Databases) -> dict[str, Any]:
    upstream: dict[str, Any] = {"name": "database", "backends": [database.endpoint for database in website.databases]}
    command, reply = kind.value
    if command:
        upstream["health"] = {"send": f"{command}\r\n", "expect": reply}
    if kind is Databases.REPLICATED:
        upstream["algorithm"] = "failover"
    return upstream


def asset_routes(website: Website) -> Iterator[dict[str, Any]]:
    if seconds := website.setup.cache_seconds:
        yield {"path": "/assets", "upstream": "app", "cache": {"lifetime": f"{seconds}s"}}
    if website.setup.static_files:
        yield {"path": "/static", "files": str(website.releases.current)}


def gateway_file(website: Website) -> dict[str, Any]:
    setup = website.setup
    page: dict[str, Any] = {"path": "/", "upstream": "app"}
    app: dict[str, Any] = {"name": "app", "backends": website.endpoints()}
    if setup.server is Server.PHP:
        page["files"] = str(PHP_ROOT)
        app["protocol"] = "fastcgi"
    if setup.sorry_server:
        app["backends"].append({"address": website.sorry.endpoint, "backup": True})
    if setup.http_checks:
        app["health"] = "/health"
    if setup.sticky:
        app["sticky"] = True
    if setup.compression:
        page["compression"] = True
    routes = [
        page,
        {"path": "/events", "upstream": "events"},
        {"path": "/reports", "upstream": "reports"},
        {"path": "/ping", "respond": {"body": "pong"}},
        *asset_routes(website),
    ]
    certificate = "shop" if setup.stored_certificate else website.certificate.files
    lists: dict[str, list[Any]] = {
        "listeners": [
            {"name": "web", "port": 80},
            {"name": "tls", "port": 443, "tls": {"certificates": [certificate]}},
        ],
        "routes": [route | {"host": HOST} for route in routes],
        "upstreams": [app, *({"name": name, "backends": [website.other.endpoint]} for name in ("events", "reports"))],
    }
    if setup.databases:
        lists["listeners"].append({"name": "database", "port": DATABASE_PORT, "forwardTo": "database"})
        lists["upstreams"].append(database_upstream(website, setup.databases))
    if website.mix:
        for key, items in lists.items():
            items.extend(website.mix.gateway_file()[key])
    return {"virtualAddresses": [VIP, SECOND_VIP] if setup.second_address else [VIP], **lists}


def node_settings(website: Website, machine: Machine) -> dict[str, Any]:
    setup = website.setup
    settings: dict[str, Any] = {}
    if setup.server is Server.PHP:
        settings["fileRoots"] = [str(PHP_ROOT)]
    if setup.static_files:
        settings.setdefault("fileRoots", []).append(str(website.releases.folder))
    if setup.log_on_share:
        settings["accessLog"] = {"to": "file", "path": f"{website.share.path}/{machine}.log"}
    if setup.connections:
        settings["limits"] = {"connections": setup.connections, "backendConnections": setup.connections}
    return settings


class GwnodeSide(Side):
    def __init__(self, website: Website) -> None:
        super().__init__(website)
        self.file = website.folder / "gateway.json5"
        self.started: dict[Machine, int] = {}

    def install(self) -> None:
        first, *others = self.machines
        if self.setup.peer_names:
            self.set_up_with_names()
        else:
            self.set_up(first, "init", "--address", VIP, "--to", self.website.other.endpoint)
            for machine in others:
                self.set_up(machine, "join", self.website.cluster_address(first), first.new_token())
        self.wait_until_ready()
        if self.setup.stored_certificate:
            first.require("certificates", "add", "shop", *self.website.certificate)
        self.file.write_text(json.dumps(gateway_file(self.website)))
        # On a busy machine, an election may interrupt the change.
        if first.execute("config", "apply", "--yes", self.file).returncode != 0:
            self.wait_until_ready()
            first.require("config", "apply", "--yes", self.file)
        self.wait_until_ready()

    def set_up(self, machine: Machine, *words: str) -> None:
        network = ["--raft", self.website.cluster_address(machine)] if self.setup.second_network else []
        machine.require(*words, *network, "--name", machine.name, "--directory", machine.disk, is_local=False)
        added = "".join(f"{key}: {json.dumps(value)},\n" for key, value in node_settings(self.website, machine).items())
        written = machine.node_file.read_text().rstrip().removesuffix("}")
        machine.node_file.write_text(f"{written}{added}}}\n")
        self.start_services(machine)
        wait_for(f"the start of {machine}", lambda: self.ask(machine).is_healthy, interval=0.3)

    def set_up_with_names(self) -> None:
        self.file.write_text(json.dumps(gateway_file(self.website)))
        peers = [
            {"id": peer.number, "name": peer.name, "raft": f"{peer}.test:8101", "admin": f"unix:{peer.disk}/admin.sock"}
            for peer in self.machines
        ]
        for machine, peer in zip(self.machines, peers, strict=True):
            settings = {
                "cluster": "shop",
                "node": {"id": machine.number, "name": machine.name},
                "dataDirectory": str(machine.data),
                "admin": peer["admin"],
                "peers": peers,
                "virtualAddress": {"provider": "netlink", "interface": "eth0"},
                "gatewayFile": str(self.file),
            }
            machine.node_file.write_text(json.dumps(settings | node_settings(self.website, machine)))
            self.start_services(machine)

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            status = self.ask(self.machines[0])
            return status.is_healthy and status.promises_failover

        wait_for("a healthy cluster that tolerates a failure", is_ready, interval=0.3)

    def start_services(self, machine: Machine) -> None:
        # A service manager ends what is left of a service, such as the guard.
        send_signal(signal.SIGKILL, pids(machine.name))
        self.started[machine] = self.launch(machine, machine.program, "run", "--config", machine.node_file).pid

    def stop_services(self, machine: Machine) -> None:
        machine.stop()

    def proxy(self, machine: Machine) -> list[int]:
        candidates = {self.started[machine]}
        # The lock file is empty while a new process writes it.
        with contextlib.suppress(IndexError):
            candidates.add(machine.gateway)
        return [pid for pid in candidates if status_field(pid, "State") not in ("", "Z")]

    def reload(self, machine: Machine) -> None:
        self.launch(machine, machine.program, "upgrade", "--config", machine.node_file)

    def change(self) -> None:
        gateway = gateway_file(self.website)
        gateway["routes"].append({"path": "/new", "respond": {"body": "new"}})
        self.file.write_text(json.dumps(gateway))
        spawn(self.command(self.machines[0], "config", "apply", str(self.file)), self.website.folder / "change.log")

    def drain(self, backend: Backend) -> None:
        self.machines[0].require("backend", "drain", "app", backend.endpoint, "--wait", "--yes")

    def readmit(self, backend: Backend) -> None:
        self.machines[0].require("backend", "enable", "app", backend.endpoint)

    def status(self) -> Status | None:
        # The first machine usually holds the address, so the last is the least likely to be frozen or cut off.
        running = [machine for machine in self.machines if machine in self.in_service]
        if not running:
            return None
        status = self.ask(running[-1])
        # The scenario may have switched the machine off in the meantime, or have only just started it.
        is_due = running[-1] in self.in_service and status.asked > self.enabled_at[running[-1]] + START_SECONDS
        return status if status.has_responded or is_due else None

    @staticmethod
    def command(machine: Machine, *words: str) -> list[str]:
        """The command runs outside the machine, whose troubles would otherwise take it for a part of the service."""
        return [str(machine.program), *words, "--admin", f"unix:{machine.disk}/admin.sock"]

    def ask(self, machine: Machine) -> Status:
        asked, has_majority = time.monotonic(), len(self.in_service) > len(self.machines) / 2
        command = self.command(machine, "status", "--format", "json")
        try:
            result = subprocess.run(command, capture_output=True, timeout=STATUS_TIMEOUT, check=False)
            document = json.loads(result.stdout)
            problems = document["problems"]
        except (subprocess.TimeoutExpired, json.JSONDecodeError):
            return Status(asked, time.monotonic(), has_responded=False)
        return Status(
            asked,
            time.monotonic(),
            is_healthy=result.returncode == 0,
            reports_outage=any(problem["severity"] == "outage" for problem in problems),
            promises_failover=document.get("failover", {}).get("toleratedFailures", 0) > 0,
            gives_up_live_nodes=has_majority and "force-new-cluster" in json.dumps(problems),
            problems=tuple(problem["what"] for problem in problems),
        )
