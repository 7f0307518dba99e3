"""Breaks a cluster in several ways, and counts the messages that its webhooks get."""

import argparse
import json
import os
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from lab.checks import check
from lab.cluster import Cluster
from lab.network import enter_namespaces, on
from lab.ports import free_ports
from lab.troubles.disks import Storage
from lab.waiting import wait_for

PROMISED_SECONDS = 30
# A message that is wrongly due would arrive within this time.
QUIET_SECONDS = 22
CREDENTIAL = "/hooks/very-secret"


class Server(ThreadingHTTPServer):
    """A backend, a webhook or the receiver of heartbeats."""

    request_queue_size = 512

    def __init__(self, port: int) -> None:
        super().__init__(("127.0.0.1", port), Handler)
        self.address = f"127.0.0.1:{port}"
        self.url = f"http://{self.address}{CREDENTIAL}"
        self.status = 200
        self.refused_node = ""
        self.heartbeats = 0
        self.messages: list[dict[str, Any]] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_: object) -> None:
        """Health checks reset their connections."""

    def expect(self, change: str, text: str, timeout: float = PROMISED_SECONDS) -> dict[str, Any]:
        started = time.monotonic()
        wait_for(f"a message that `{text}` has {change}", lambda: self.messages, timeout)
        message = self.messages.pop(0)
        print(f"after {time.monotonic() - started:.0f} s, from {message['node']}:\n{message['text']}\n", flush=True)
        changes = [entry["change"] for entry in message["changes"]]
        check(f"only `{text}` has {change}: {message}", holds=changes == [change] and text in message["text"])
        return message


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        self.server.heartbeats += 1
        self.respond(self.server.status)

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = 403 if message["node"] == self.server.refused_node else self.server.status
        if status == 200:
            self.server.messages.append(message)
        self.respond(status)

    def respond(self, status: int) -> None:
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


class Site:
    def __init__(self, cluster: Cluster, storage: Storage) -> None:
        self.cluster, self.storage = cluster, storage
        self.chat, self.pager, self.watchdog, self.first, self.second = map(Server, free_ports(5))
        port, *own_ports = free_ports(4)
        self.url = f"http://127.0.0.1:{port}"
        self.gateway: dict[str, Any] = {
            "virtualAddresses": ["127.0.0.1"],
            "listeners": [{"name": "web", "port": port}],
            "routes": [{"path": "/", "respond": {"status": 503}}],
            "notifications": {
                "webhooks": [self.chat.url, {"name": "pager", "url": self.pager.url}],
                "heartbeat": self.watchdog.url,
            },
        }
        cluster.write("gateway.json5", self.gateway)
        cluster.configure([{"web": f"127.0.0.1:{own}"} for own in own_ports], tls=True, timing="wan", workers=1)
        cluster.start(*cluster.nodes)
        cluster.wait_for_status(0)
        self.leader = cluster.wait_for_leader()
        self.standbys = [node for node in cluster.nodes if node != self.leader]

    def apply(self, **changes: object) -> None:
        self.cluster.write("gateway.json5", self.gateway | changes)
        self.cluster.check_output("config", "apply", "--yes", "gateway.json5")

    def upgrade(self, node: int) -> None:
        self.cluster.check_output("upgrade", via=[node])

    def expect_silence(self) -> None:
        time.sleep(QUIET_SECONDS)
        check(f"there is no further message: {self.chat.messages}", holds=not self.chat.messages)


def dead_standby(site: Site) -> None:
    cluster, standby = site.cluster, site.standbys[0]
    wait_for("a heartbeat", lambda: site.watchdog.heartbeats)
    site.pager.status = 429
    code, output = cluster.run("notifications", "test")
    expected = [
        "webhook 127.0.0.1: delivered",
        "webhook pager: failed: the server responded with status 429",
        "heartbeat 127.0.0.1: delivered",
    ]
    check(f"the test shows each result: {output}", holds=code == 1 and output.splitlines() == expected)
    check("the test arrives", holds="TEST" in site.chat.messages.pop()["text"])

    cluster.stop(standby)
    site.chat.expect("started", f"gw{standby} is unreachable")
    wait_for("a problem of the webhook", lambda: "cannot deliver to webhook pager" in cluster.run("status")[1])
    shown = f"{cluster.status(site.leader)} {cluster.logs()}"
    check("nothing shows the URL", holds=CREDENTIAL not in shown)
    cluster.check_output("leader", "transfer", via=[site.leader])
    site.pager.status = 200
    late = site.pager.expect("started", f"gw{standby} is unreachable")
    check("the next leader delivers what is left", holds=late["node"] != f"gw{site.leader}")
    cluster.start(standby)
    site.chat.expect("ended", f"gw{standby} is unreachable")
    events = cluster.check_output("events", via=[standby])
    for change in ("started", "ended"):
        check(f"one event says so: {events}", holds=events.count(f"problem {change}: gw{standby} is") == 1)


def dead_leader(site: Site) -> None:
    (site.cluster.folder / "url").write_text(site.chat.url)
    site.cluster.check_output("secrets", "set", "chat-url", "--file", "url")
    site.apply(notifications={"webhooks": ["${secret:chat-url}"]})
    site.cluster.kill(site.leader)
    site.chat.expect("started", f"gw{site.leader} is unreachable")
    site.expect_silence()
    site.cluster.start(site.leader)
    site.chat.expect("ended", f"gw{site.leader} is unreachable")
    site.expect_silence()


def lost_quorum(site: Site) -> None:
    site.cluster.kill(*site.standbys)
    site.chat.expect("started", "no quorum")
    heartbeats = site.watchdog.heartbeats
    site.expect_silence()
    site.cluster.restart(site.leader)
    site.expect_silence()
    check("the heartbeat has stopped", holds=site.watchdog.heartbeats == heartbeats)
    site.cluster.start(*site.standbys)
    site.chat.expect("ended", "no quorum")
    site.expect_silence()
    check("the heartbeat is back", holds=site.watchdog.heartbeats > heartbeats)


def dead_server(site: Site) -> None:
    names = [f"site{number}" for number in range(40)]
    site.apply(
        routes=[{"host": f"{name}.test", "upstream": name} for name in names],
        upstreams=[{"name": name, "backends": [site.first.address, site.second.address]} for name in names],
    )
    site.second.shutdown()
    site.second.server_close()
    site.chat.expect("started", "in 40 upstreams")
    site.upgrade(site.leader)
    site.expect_silence()
    Server(site.second.server_port)
    site.chat.expect("ended", "in 40 upstreams")
    site.expect_silence()


def failed_disks(site: Site) -> None:
    trouble = site.storage.read_only()
    site.cluster.run("cache", "purge", "--all")
    wait_for("a message", lambda: site.chat.messages)
    time.sleep(QUIET_SECONDS)
    senders = [site.chat.expect("started", "seen from")["node"] for _ in site.chat.messages.copy()]
    check(f"no node sends two messages: {senders}", holds=len(set(senders)) == len(senders))
    trouble.repair()
    for _ in senders:
        site.chat.expect("ended", "seen from", timeout=60)
    site.expect_silence()


def refused_leader(site: Site) -> None:
    site.chat.refused_node = f"gw{site.leader}"
    site.apply(notifications={"webhooks": [site.chat.url]})
    site.cluster.stop(site.standbys[0])
    site.chat.expect("started", "is unreachable", timeout=45)
    site.chat.refused_node = ""
    site.expect_silence()


def refused_message(site: Site) -> None:
    cluster = site.cluster
    site.chat.status = 400
    site.apply(notifications={"webhooks": [site.chat.url]})
    cluster.stop(site.standbys[0])
    wait_for("a dropped message", lambda: "it has missed changes" in cluster.run("status")[1], PROMISED_SECONDS)
    site.chat.status = 200
    cluster.start(site.standbys[0])
    message = site.chat.expect("ended", "is unreachable")
    check("the next message counts the dropped change", holds=message["dropped"] == 1)
    wait_for("the end of the webhook's problem", lambda: "cannot deliver" not in cluster.run("status")[1])


def shared_backend(site: Site) -> None:
    servers = {"shop": site.first, "api": site.second}
    dead = f"127.0.0.1:{free_ports(1)[0]}"
    site.apply(
        routes=[{"host": f"{name}.test", "upstream": name} for name in servers],
        upstreams=[{"name": name, "backends": [server.address, dead]} for name, server in servers.items()],
    )
    site.chat.expect("started", "in 2 upstreams")
    site.first.shutdown()
    site.first.server_close()
    message = site.chat.expect("started", "upstream shop has no usable backend")
    check("it names the responses", holds="502 or 503" in message["text"])
    Server(site.first.server_port)
    site.chat.expect("ended", "upstream shop has no usable backend")


def outage_without_clients(site: Site) -> None:
    upstream = {"name": "wiki", "backends": [site.first.address], "health": "/"}
    site.apply(routes=[{"path": "/", "upstream": "wiki"}], upstreams=[upstream])
    on(None, f"curl -sf {site.url}/")
    site.first.shutdown()
    site.first.server_close()
    site.chat.expect("started", "upstream wiki has no usable backend")


def outage_on_hung_disks(site: Site) -> None:
    site.apply(
        routes=[{"path": "/", "upstream": "shop"}], upstreams=[{"name": "shop", "backends": [site.first.address]}]
    )
    site.cluster.wait_for_status(0)
    trouble = site.storage.frozen()
    site.first.shutdown()
    site.first.server_close()
    on(None, f"curl -s --rate 2/s {site.url}/[1-10]")
    wait_for("a message about the outage", lambda: "shop has no usable backend" in str(site.chat.messages), 60)
    trouble.repair()


def planned_work(site: Site) -> None:
    cluster = site.cluster
    for node in cluster.nodes:
        cluster.restart(node)
        cluster.wait_for_status(0)
    cluster.check_output("node", "drain", "--yes", "gw3")
    cluster.stop(3)
    statuses = on(None, f"curl -s --rate 10/s -o /dev/null -w %{{http_code}}, {site.url}/[1-250]")
    check("clients get the maintenance page", holds=statuses == "503," * 250)
    cluster.start(3)
    cluster.wait_for_status(0)
    cluster.check_output("node", "undrain", "gw3")
    for node in cluster.nodes:
        site.upgrade(node)
    site.expect_silence()


SCENARIOS = {
    scenario.__name__: scenario
    for scenario in (
        dead_standby,
        dead_leader,
        lost_quorum,
        dead_server,
        failed_disks,
        refused_leader,
        refused_message,
        shared_backend,
        outage_without_clients,
        outage_on_hung_disks,
        planned_work,
    )
}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--only", nargs="+", choices=SCENARIOS, default=SCENARIOS)
    arguments = parser.parse_args()
    # The processes that upgrades start end with the namespaces.
    enter_namespaces(or_skip="notifications")
    for name in arguments.only:
        print(f"== {name}", flush=True)
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
            storage = Storage(Path(folder))
            with Cluster(arguments.binary, Path(folder), {**os.environ, **storage.environment}) as cluster:
                SCENARIOS[name](Site(cluster, storage))


if __name__ == "__main__":
    main()
