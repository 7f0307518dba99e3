"""Runs the manual's cutover from a pair of keepalived and HAProxy, and the way back, while clients send requests.

The `gwnode` commands are read from the manual. Its `systemctl` lines start and stop the same programs without systemd.
"""

import argparse
import http.client
import itertools
import os
import re
import tempfile
import threading
import time
from pathlib import Path

from lab import ROOT
from lab.checks import check
from lab.network import CLIENT, VIP, Network, addresses_of, enter_namespaces, launcher
from lab.process import run, spawn, stop
from lab.waiting import TIMEOUT, wait_for
from traffic import Backend, Echo

SPARE = "10.78.0.99"
SLOW_PAGE_SECONDS = 2
MACHINES = {"lb1": "gw1", "lb2": "gw2"}
HAPROXY = f"""defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
frontend www
    bind *:80
    http-request deny if {{ path_beg /admin }}
    default_backend app
backend app
    option httpchk GET /
    server app1 {CLIENT}:9001 check
"""
KEEPALIVED = """global_defs {{
    router_id {name}
    script_user root
}}
vrrp_script proxy {{
    script "/usr/bin/pgrep haproxy"
}}
vrrp_instance www {{
    state {state}
    interface eth0
    virtual_router_id 51
    priority {priority}
    virtual_ipaddress {{
        {address}/24
    }}
    track_script {{
        proxy
    }}
}}
"""


class Load:
    """Half of the clients keep their connection, and the others open one for each request.

    One more asks for a slow page, so that a request is in flight whenever the address changes hands.
    """

    def __init__(self, count=8):
        self.results, self.is_running = [[] for _ in range(count)], True
        self.slow_results, self.stalls = [], 0
        clients = [(results, index % 2, "/") for index, results in enumerate(self.results)]
        for client in [*clients, (self.slow_results, False, "/slow")]:
            threading.Thread(target=self.send, args=client, daemon=True).start()

    def send(self, results, keeps_connection, path):
        connection = http.client.HTTPConnection(VIP, timeout=TIMEOUT / 2)
        while self.is_running:
            server = None
            try:
                connection.request("GET", path)
                with connection.getresponse() as response:
                    response.read()
                    server = response.status == 200 and ("gwnode" if response.getheader("Via") else "haproxy")
            except (OSError, http.client.HTTPException) as error:
                self.stalls += isinstance(error, TimeoutError)
            results.append((time.monotonic(), server))
            if not (server and keeps_connection):
                connection.close()
            # This sets the request rate.
            time.sleep(0.01)

    def report(self, what, server, since):
        """Waits until `server` has served every client for a while, and prints what they have noticed."""
        ends = [len(results) for results in self.results]

        def is_steady():
            return all(
                len(results) > end + 100 and {seen for _, seen in results[-100:]} == {server}
                for results, end in zip(self.results, ends, strict=True)
            )

        wait_for(f"clients that {server} serves", is_steady)
        wait_for("the slow page", lambda: self.slow_results and self.slow_results[-1][1] == server)
        check(f"{what}: every request gets a response or a reset", holds=self.stalls == 0)
        recent = [[result for result in results if result[0] >= since] for results in self.results]
        gap = max(
            later - earlier
            for results in recent
            for earlier, later in itertools.pairwise([since, *(at for at, seen in results if seen)])
        )
        failed = sum(not seen for results in recent for _, seen in results)
        print(
            f"ok: {what}: {failed} of {sum(map(len, recent))} requests failed; the longest wait was {gap * 1000:.0f} ms"
        )


class KeepAlive(Echo):
    def send_response(self, *status):
        if self.path == "/slow":
            # This is the latency of the page, which keeps a request in flight. No check depends on its length.
            time.sleep(SLOW_PAGE_SECONDS)
        super().send_response(*status)

    def send_header(self, keyword, value):
        if keyword != "Connection":
            super().send_header(keyword, value)


class Pair:
    def __init__(self, binary, folder):
        self.binary, self.folder, self.processes, self.token = binary, folder, {}, ""
        self.jobs = []
        (folder / "haproxy.cfg").write_text(HAPROXY)
        for name, state, priority in (("lb1", "MASTER", 150), ("lb2", "BACKUP", 100)):
            (folder / f"{name}.conf").write_text(
                KEEPALIVED.format(name=name, state=state, priority=priority, address=VIP)
            )
            self.start(name, "haproxy", "keepalived")

    def start(self, name, *services):
        base = self.folder / name
        commands = {
            "haproxy": ["haproxy", "-db", "-f", "haproxy.cfg"],
            "keepalived": [
                "keepalived",
                "-n",
                "-l",
                "-P",
                "-f",
                f"{base}.conf",
                "-p",
                f"{base}.pid",
                "-r",
                f"{base}.vrrp",
            ],
            "gwnode": [self.binary, "run", "--config", f"{base}/node.json5"],
        }
        for service in services:
            self.processes[name, service] = spawn(
                [*launcher(MACHINES[name]), *commands[service]], self.folder / f"{name}-{service}.log"
            )

    def shell(self, name, command, *, check=True):
        setup, other = f'{self.binary} "$@" --directory {name}', f'{self.binary} "$@" --config {name}/node.json5'
        function = f"gwnode() {{ case $1 in init | join) {setup};; *) {other};; esac; }}"
        return run(
            *launcher(MACHINES[name]),
            "bash",
            "-eo",
            "pipefail",
            "-c",
            f"cd {self.folder}; {function}; {command}",
            check=check,
        )

    def follow(self, heading):
        section = re.search(rf"(?s)\n#+ {heading}\n(.*?)(\n#|$)", (ROOT / "docs/start/convert.md").read_text())[1]
        steps = re.findall(r"(?m)^ *(lb[12])# (.*)", section)
        check(f"the manual has steps for {heading!r}", holds=len(steps) > 2)
        for name, line in steps:
            replacements = {"192.0.2.10": VIP, "192.0.2.99": SPARE, "192.0.2.12": "10.78.0.2", "TOKEN": self.token}
            replacements |= {"/etc/gwnode": name, "/var/lib/gwnode": f"{name}/data"}
            command = re.sub("|".join(replacements), lambda match, known=replacements: known[match[0]], line)
            self.step(name, command)

    def step(self, name, command):
        words = command.split()
        if words[:2] == ["systemctl", "enable"]:
            self.start(name, *words[3:])
        elif words[:2] == ["systemctl", "disable"]:
            for service in words[3:]:
                stop(self.processes.pop((name, service)))
        elif words[-1] == "&":
            self.jobs.append(spawn([*launcher(MACHINES[name]), *words[:-1]], self.folder / "job.log"))
        elif words[1] == "members":
            wait_for(
                "a cluster that can spare the member", lambda: self.shell(name, command, check=False).returncode == 0
            )
        elif words[0] in ("curl", "ip") or words[:2] == ["gwnode", "status"]:
            wait_for(
                command,
                lambda: self.shell(name, command, check=False).returncode in ((0, 1) if words[0] == "gwnode" else (0,)),
            )
        else:
            output = self.shell(name, command).stdout
            if words[1] in ("init", "join"):
                self.token = self.token or re.search(r"gwnode join \S+ (\S+)", output)[1]
                self.start(name, "gwnode")
                wait_for("a node", lambda: self.shell(name, "gwnode status", check=False).returncode < 2)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("--times", type=int, default=1)
    options = parser.parse_args()
    enter_namespaces(or_skip="the cutover")
    Network(2)
    threading.Thread(target=Backend((CLIENT, 9001), KeepAlive).serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as directory:
        pair = Pair(options.binary, folder := Path(directory))
        converted = run(options.binary, "convert", *(folder / name for name in ("haproxy.cfg", "lb1.conf", "lb2.conf")))
        (folder / "gateway.json5").write_text(converted.stdout)
        wait_for("keepalived", lambda: VIP in addresses_of("gw1") and VIP not in addresses_of("gw2"))
        load = Load()
        load.report("before", "haproxy", time.monotonic())
        for _ in range(options.times):
            for heading, server in (("Cut over", "gwnode"), ("Go back", "haproxy")):
                began = time.monotonic()
                pair.follow(heading)
                if server == "gwnode":
                    wait_for(
                        "the preferred node",
                        lambda: "held by lb1" in pair.shell("lb2", "gwnode status", check=False).stdout,
                    )
                load.report(heading, server, began)
                stop(*pair.jobs)
                pair.jobs.clear()
                refusal = pair.shell(
                    "lb2", f"curl -s -o /dev/null -w '%{{http_code}}' http://{VIP}/administrator"
                ).stdout
                check(f"{server} refuses /administrator", holds=refusal == "403")
            pair.token = ""
        load.is_running = False
        stop(*pair.processes.values())


if __name__ == "__main__":
    main()
