"""The node under test. Its methods block, so they run in a thread while the event loop serves the backends."""

import collections
import contextlib
import gzip
import itertools
import os
import random
import re
import urllib.request
from pathlib import Path

from cases import file_content
from factors import SIZES
from findings import report
from lab.certificates import make_certificate
from lab.checks import CheckError
from lab.ports import free_ports
from lab.process import run
from lab.waiting import TIMEOUT, WaitError, wait_for
from peers import HOST

GAUGES = re.compile(
    r"(?m)^gwnode_(buffering_bytes|buffering_files|\w*(?:_active|active_requests|in_flight|_waiting))(?:{.*})? (\d+)"
)
TIGHT_BUFFERING = {"memoryBytes": 0, "responseBytes": 300001}
LISTEN = "0A"


class Node:
    def __init__(self, cluster):
        self.cluster, self.site = cluster, cluster.folder / "site"
        self.certificate = make_certificate(cluster.folder, HOST, f"DNS:{HOST}")
        self.plain_port, self.tls_port = free_ports(2)
        self.upstreams, self.version = [], 0
        self.pid = self.api_key = self.idle_level = None

    def start(self, upstreams, *, is_tight):
        self.upstreams = upstreams
        self.write_site()
        self.write_gateway_file([])
        (buffers := self.cluster.folder / "buffers").mkdir()
        self.cluster.configure(
            [None],
            virtualAddress=None,
            workers=2,
            timing="cautious",
            fileRoots=[str(self.site)],
            limits={"cacheBytes": "64MiB"},
            accessLog={"to": "file", "path": "access.out", "format": "json"},
            buffering={"directory": str(buffers)} | (TIGHT_BUFFERING if is_tight else {}),
        )
        self.cluster.start(1)
        self.pid = self.cluster.processes[1].pid
        self.cluster.wait_until_connected()
        self.cluster.check_output("consumers", "add", "anna")
        self.api_key = re.search(r"gw_\w+", self.cluster.check_output("consumers", "key", "anna"))[0]
        self.wait_for_version()
        wait_for("a node without connections", lambda: not self.has_connections())
        self.idle_level = self.resources()

    def write_site(self):
        self.site.mkdir()
        for size in itertools.chain(*SIZES.values()):
            content = file_content(size)
            (self.site / f"{size}.txt").write_bytes(content)
            (self.site / f"{size}-packed.txt").write_bytes(content)
            (self.site / f"{size}-packed.txt.gz").write_bytes(gzip.compress(content, 1))

    def write_gateway_file(self, cases):
        self.version += 1
        routes = [*(case.route(self.site) for case in cases), {"path": "/", "respond": {"body": str(self.version)}}]
        by_name = {upstream["name"]: upstream for upstream in self.upstreams}
        copies = [by_name[case.upstream] | {"name": case.own_upstream} for case in cases if case.own_upstream]
        upstreams = self.upstreams + copies
        # Each version has another order, so that no index stays valid.
        chance = random.Random(self.version)
        chance.shuffle(routes)
        chance.shuffle(upstreams)
        gateway = {
            "listeners": [
                {"name": "web", "port": self.plain_port, "http2": True},
                {"name": "secure", "port": self.tls_port, "tls": {"certificates": [self.certificate.files]}},
            ],
            "authProviders": [{"name": "sso", "type": "forward", "upstream": "h1-mirror", "path": "/auth"}],
            "routes": routes,
            "upstreams": upstreams,
        }
        self.cluster.write("gateway.json5", gateway)

    def apply(self, cases):
        self.write_gateway_file(cases)
        self.cluster.check_output("config", "apply", "--yes", "gateway.json5")
        self.wait_for_version()

    def wait_for_version(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def is_served():
            with opener.open(f"http://127.0.0.1:{self.plain_port}/", timeout=TIMEOUT) as response:
                return int(response.read()) == self.version

        # A connection reaches any of the workers, and each takes up a new version by itself.
        wait_for("the new configuration", lambda: all(is_served() for _ in range(16)), ignoring=(OSError,))

    def upgrade(self):
        output = self.cluster.check_output("upgrade", "--config", str(self.cluster.folder / "gw1.json5"), via=[])
        self.pid = int(re.search(r"process (\d+) of", output)[1])

    def check_exit(self, old_pid):
        def ended():
            return os.waitid(os.P_PID, old_pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)

        if status := wait_for("the end of the old process, which has no requests", ended).si_status:
            report(f"the old process ends with status {status}:\n{self.cluster.log_tails(20)}")

    def require_running(self):
        if ended := os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT):
            raise CheckError(f"the node has ended with status {ended.si_status}:\n{self.cluster.log_tails(40)}")

    def descriptors(self):
        targets = []
        for link in Path(f"/proc/{self.pid}/fd").iterdir():
            with contextlib.suppress(OSError):
                targets.append(str(link.readlink()))
        return targets

    def has_connections(self):
        rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
        return not {f"socket:[{row[9]}]" for row in rows if row[3] != LISTEN}.isdisjoint(self.descriptors())

    def resources(self):
        kinds = ("socket:", "/buffers/", "/site/")
        held = collections.Counter(kind for target in self.descriptors() for kind in kinds if kind in target)
        for name, value in GAUGES.findall(self.cluster.get(1, "/metrics").decode()):
            held[name] += int(value)
        return held

    def check_idle(self, spare_sockets=0):
        allowed = self.idle_level + collections.Counter({"socket:": spare_sockets})
        try:
            wait_for("an idle node", lambda: self.resources() <= allowed, interval=0.2)
        except WaitError:
            sockets = run("ss", "--tcp", "--unix", "--numeric", "--processes", "--options", "--info").stdout
            report(f"the node still holds {dict(self.resources() - allowed)} without any client:\n{sockets}")

    def memory_mebibytes(self):
        return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{self.pid}/status").read_text())[1]) >> 10
