"""The example commands in cluster-configs/exec must keep the contract of the manual, under dash and bash."""

import json
import os
import shutil
import subprocess
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

from lab import ROOT
from lab.checks import check
from lab.network import add_cable, bring_up, enter_namespaces, on
from lab.waiting import TIMEOUT

# Bash is in POSIX mode when it is /bin/sh.
SHELLS = ["dash", "bash --posix"]
PUBLIC, PRIVATE, MAC, TOKEN = "203.0.113.10", "10.0.1.100", "02:00:00:00:00:01", "secret-token"
THROTTLED = "An error occurred (RequestLimitExceeded)"
# The stand-in for aws fails with 1, the one status that a command must not pass on.
PROGRAMS = {
    "aws": f"""echo "$*" >> calls
        case $2 in
        "${{REFUSED:-}}"-*) printf '\\n%s\\n' '{THROTTLED}' >&2; exit 1 ;;
        describe-*) printf '%s\\n' "$DESCRIBED" ;;
        esac""",
    "curl": f'echo "$*" >> curl-arguments; exec {shutil.which("curl")} "$@"',
    "sleep": "",
}
AWS_METADATA = {
    "/latest/meta-data/instance-id": "i-1",
    "/latest/meta-data/mac": MAC,
    f"/latest/meta-data/network/interfaces/macs/{MAC}/interface-id": "eni-1",
}


def error(code):
    return {"code": code, "message": "it went wrong"}


class Cloud(HTTPServer):
    """Stands in for both metadata services, and for Hetzner's API with the address on the second page of its list."""

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.holder, self.assignee, self.polls_left = None, None, 0
        self.refusal, self.outcome, self.requests = None, "success", []
        self.post_refusals = []

    def respond(self, method, target, headers, body):
        if target.startswith("/v1/"):
            self.requests.append(method)
            if headers["Authorization"] != f"Bearer {TOKEN}":
                return 401, {"error": error("unauthorized")}
            return self.refusal or self.hetzner(method, urlsplit(target), headers, body)
        if (method, target) == ("PUT", "/latest/api/token") and headers["X-aws-ec2-metadata-token-ttl-seconds"]:
            return 200, "session"
        if target in AWS_METADATA and headers["X-aws-ec2-metadata-token"] == "session":
            return 200, AWS_METADATA[target]
        return (200, "42") if target == "/hetzner/v1/metadata/instance-id" else (404, "")

    def hetzner(self, method, url, headers, body):
        match method, url.path:
            case "GET", "/v1/floating_ips":
                others = [{"id": 100 + n, "ip": f"203.0.113.{100 + n}", "server": 42} for n in range(60)]
                addresses = [*others, {"id": 7, "ip": PUBLIC, "server": self.holder}]
                query = dict(parse_qsl(url.query))
                page, size = int(query.get("page", 1)), min(int(query.get("per_page", 25)), 50)
                meta = {"pagination": {"next_page": page + 1 if page * size < len(addresses) else None}}
                return 200, {"floating_ips": addresses[(page - 1) * size : page * size], "meta": meta}
            case "POST", _ if self.post_refusals:
                return self.post_refusals.pop()
            case "POST", "/v1/floating_ips/7/actions/assign" if headers["Content-Type"] == "application/json":
                self.assignee, self.polls_left = json.loads(body)["server"], 2
                return 201, self.action()
            case "GET", "/v1/floating_ips/actions/13":
                self.polls_left -= 1
                if not self.polls_left and self.outcome == "success":
                    self.holder = self.assignee
                return 200, self.action()
        return 404, {"error": error("not_found")}

    def action(self):
        status = "running" if self.polls_left else self.outcome
        return {"action": {"id": 13, "status": status, "error": error("action_failed") if status == "error" else None}}


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, reply = self.server.respond(self.command, self.path, self.headers, body)
        self.send_response(status)
        self.end_headers()
        self.wfile.write((reply if isinstance(reply, str) else json.dumps(reply)).encode())

    do_GET = do_POST = do_PUT = respond  # noqa: N815

    def log_message(self, *_):
        pass


class Hook:
    def __init__(self, shell, name, address, folder, cloud):
        self.shell, self.name, self.address, self.folder = shell, name, address, folder
        self.environment = {
            "PATH": f"{folder}:{os.environ['PATH']}",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": cloud.url,
            "HCLOUD_METADATA_URL": f"{cloud.url}/hetzner/v1/metadata",
            "HCLOUD_ENDPOINT": f"{cloud.url}/v1",
            "HCLOUD_TOKEN_FILE": "token",
        }

    def expect(self, what, verb, status, *, says="", changes=None, **variables):
        """`says` is part of the last line of output, and `changes` lists the calls of aws other than reads."""
        calls = self.folder / "calls"
        calls.write_text("")
        result = subprocess.run(
            [*self.shell.split(), ROOT / "cluster-configs/exec" / self.name, verb, self.address, "4"],
            cwd=self.folder,
            env=self.environment | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )
        writes = [line.partition(" --output")[0] for line in calls.read_text().splitlines() if "describe-" not in line]
        holds = result.returncode == status and says in result.stdout.strip().rpartition("\n")[2]
        holds &= changes is None or writes == [f"ec2 {change}" for change in changes]
        details = "" if holds else f", but got {result.returncode}, {result.stdout!r} and {writes}"
        self.check(f"{verb} exits with {status} {what}{details}", holds=holds)

    def check(self, what, *, holds):
        check(f"{self.shell}, {self.name}: {what}", holds=holds)

    def is_configured(self):
        return f" {self.address}/" in on(None, "ip -brief address show dev eth0")


def check_elastic_ip(hook, cloud):
    def described(*target):
        return {"DESCRIBED": "\t".join(["eipalloc-1", "eipassoc-1", *target])}

    associate = "associate-address --allocation-id eipalloc-1 {} --allow-reassociation"
    disassociate = "disassociate-address --association-id eipassoc-1"
    here, elsewhere = described("i-1"), described("i-10")
    hook.expect("if the address is here", "status", 0, changes=[], **here)
    hook.expect("if it is elsewhere", "status", 1, **elsewhere)
    hook.expect("if it is nowhere", "status", 1, DESCRIBED="eipalloc-1\tNone\tNone")
    hook.expect("on the instance that INSTANCE_ID names", "status", 0, INSTANCE_ID="i-10", **elsewhere)
    hook.expect("even if it seems here", "claim", 0, changes=[associate.format("--instance-id i-1")], **here)
    hook.expect("and ends its own association", "release", 0, changes=[disassociate], **here)
    hook.expect("and leaves another's alone", "release", 0, changes=[], **elsewhere)
    hook.expect("if AWS refuses it", "claim", 2, says=THROTTLED, REFUSED="associate", **elsewhere)
    hook.expect("if AWS refuses it", "release", 2, says=THROTTLED, REFUSED="disassociate", **here)
    no_metadata = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": f"{cloud.url}/missing"}
    for verb in ("claim", "release", "status"):
        hook.expect("if a read fails", verb, 2, says=THROTTLED, changes=[], REFUSED="describe")
        hook.expect("if a read finds nothing", verb, 2, says=PUBLIC, changes=[], DESCRIBED="None")
        hook.expect("without metadata", verb, 2, says="404", changes=[], **no_metadata, **here)

    hook.environment["ELASTIC_IP_TARGETS"] = f"{PUBLIC}=10.0.1.21 {PUBLIC}0=10.0.1.22"
    here, target = described("eni-1", "10.0.1.21"), "--network-interface-id eni-1 --private-ip-address 10.0.1.21"
    hook.expect("and names its target", "claim", 0, changes=[associate.format(target)], **described("None", "None"))
    hook.expect("if the address is on its target", "status", 0, **here)
    hook.expect("if it is on another private address", "status", 1, **described("eni-1", "10.0.1.22"))
    hook.expect("if it is on another interface", "status", 1, NETWORK_INTERFACE_ID="eni-2", **here)
    hook.expect("if the interface is unknown", "status", 2, says="404", **no_metadata, **here)
    hook.expect("without a target", "claim", 2, says=PUBLIC, changes=[], ELASTIC_IP_TARGETS="203.0.113.1=10.0.1.21")


def check_private_ip(hook, cloud):
    assign = f"assign-private-ip-addresses --network-interface-id eni-1 --private-ip-addresses {PRIVATE}"
    here = {"DESCRIBED": f"10.0.1.5\n{PRIVATE}"}
    hook.expect("if only AWS has the address here", "status", 1, **here)
    for what in ("at first", "again"):
        hook.expect(what, "claim", 0, changes=[f"{assign} --allow-reassignment"])
    hook.check("the address is on the device", holds=hook.is_configured())
    hook.expect("if the address is here", "status", 0, changes=[], **here)
    hook.expect("if AWS has moved it", "status", 1, DESCRIBED="10.0.1.5\n110.0.1.100")
    hook.expect("if a read fails", "status", 2, says=THROTTLED, REFUSED="describe")
    hook.expect("without metadata", "status", 2, says="404", AWS_EC2_METADATA_SERVICE_ENDPOINT=f"{cloud.url}/missing")
    hook.expect("without the device", "status", 2, says="eth9", NETWORK_DEVICE="eth9")
    hook.expect("if AWS refuses it", "claim", 2, says=THROTTLED, REFUSED="assign")
    for what in ("at first", "again"):
        hook.expect(what, "release", 0, changes=[])
    hook.check("the address has left the device", holds=not hook.is_configured())


def check_floating_ip(hook, cloud):
    cloud.holder, cloud.outcome = None, "error"
    hook.expect("if the action fails", "claim", 2, says="action_failed: it went wrong")
    hook.expect("if the address is nowhere", "status", 1)
    cloud.holder, cloud.outcome = 421, "success"
    hook.expect("if it is elsewhere", "status", 1)
    hook.expect("on the server that SERVER_ID names", "status", 0, SERVER_ID="421")
    hook.expect("if it is elsewhere", "claim", 0)
    hook.check("the claim has waited for its action", holds=cloud.holder == 42 and hook.is_configured())
    cloud.holder, cloud.post_refusals = 421, [(423, {"error": error("locked")})] * 7
    hook.expect("if the server is locked at first", "claim", 0)
    hook.check("the claim has waited for the lock", holds=cloud.holder == 42)
    cloud.holder, cloud.post_refusals = 421, [(502, "<html>"), (504, "")]
    cloud.post_refusals += [(409, {"error": error("conflict")}), (429, {"error": error("rate_limit_exceeded")})]
    hook.expect("after errors that pass", "claim", 0)
    cloud.holder, cloud.post_refusals = 421, [(403, {"error": error("forbidden")})]
    hook.expect("after an error that stays", "claim", 2, says="forbidden")
    cloud.holder = 42
    cloud.requests.clear()
    hook.expect("if it is here", "claim", 0)
    hook.expect("if it is here", "status", 0)
    hook.check("neither has changed anything", holds="POST" not in cloud.requests)
    for cloud.refusal, says in [
        ((429, {"error": error("rate_limit_exceeded")}), "rate_limit_exceeded: it went wrong"),
        ((502, "<html>"), "502"),
        ((200, "<html>"), "parse error"),
        ((200, {"floating_ips": []}), f"no floating IP {PUBLIC}"),
    ]:
        hook.expect(f"and says '{says}'", "status", 2, says=says)
    cloud.refusal = None
    hook.expect("without a token", "status", 2, says="missing", HCLOUD_TOKEN_FILE="missing")
    hook.expect("without metadata", "status", 2, says="404", HCLOUD_METADATA_URL=f"{cloud.url}/missing")
    cloud.requests.clear()
    for what in ("at first", "again"):
        hook.expect(what, "release", 0)
    hook.expect("after a release", "status", 1)
    hook.check("the address has left the device without a request", holds=not (hook.is_configured() or cloud.requests))
    hook.check("the token was in no argument", holds=TOKEN not in (hook.folder / "curl-arguments").read_text())


def main():
    enter_namespaces(or_skip="cloud hooks")
    add_cable(None, "eth0", None, "peer0")
    bring_up(None, "eth0", "10.0.1.5/24")
    on(None, "ip route add default via 10.0.1.1")
    with tempfile.TemporaryDirectory() as root, Cloud() as cloud:
        threading.Thread(target=cloud.serve_forever, daemon=True).start()
        folder = Path(root)
        (folder / "token").write_text(f"{TOKEN}\n")
        for name, text in PROGRAMS.items():
            (folder / name).write_text(f"#!/bin/sh\n{text}\n")
            (folder / name).chmod(0o755)
        for shell in SHELLS:
            for name, address, scenario in [
                ("aws-elastic-ip", PUBLIC, check_elastic_ip),
                ("aws-private-ip", PRIVATE, check_private_ip),
                ("hetzner-floating-ip", PUBLIC, check_floating_ip),
            ]:
                hook = Hook(shell, name, address, folder, cloud)
                hook.expect("as an unknown verb", "jump", 64, says="usage")
                scenario(hook, cloud)


if __name__ == "__main__":
    main()
