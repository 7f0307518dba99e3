"""Three nodes follow a rolling update that was recorded from a real Kubernetes API by kubernetes_services.py."""

import contextlib
import http.client
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from example import NODE_ADDRESSES, SERVERS, Example, api_server_certificate
from lab import ROOT
from lab.checks import check
from lab.ports import free_ports
from lab.waiting import TIMEOUT, wait_for
from stand_ins import serve

RECORDED = ROOT / "Tests/Corpus/kubernetes"


def version(item: dict[str, Any]) -> int:
    return int(item["metadata"]["resourceVersion"])


class RecordedAPI(ThreadingHTTPServer):
    """Its state is the recorded list after the first `position` events, so a new leader can list at any time."""

    def __init__(self, pod_port: int) -> None:
        super().__init__((SERVERS[0], free_ports(1)[0]), Handler)

        def read(name: str) -> list[dict[str, Any]]:
            text = (RECORDED / name).read_text().replace("10.9.0.", "127.0.0.").replace(":8080", f":{pod_port}")
            return [json.loads(line) for line in text.splitlines()]

        [self.services], [first], [self.page] = read("services.json"), read("slices-1.json"), read("slices-2.json")
        self.page["items"] += first["items"]
        self.events, self.expired = read("rollout.jsonl"), read("expired.jsonl")[0]
        self.position, self.token, self.expiries = 0, "first", 0
        self.changed = threading.Condition()

    def slices(self) -> dict[str, Any]:
        changed = [event["object"] for event in self.events[: self.position] if event["type"] != "BOOKMARK"]
        items = {item["metadata"]["name"]: item for item in self.page["items"] + changed}
        newest = max(map(version, [self.page, *changed]))
        return self.page | {"items": list(items.values()), "metadata": {"resourceVersion": str(newest)}}

    def ready(self) -> set[str]:
        endpoints = [endpoint for item in self.slices()["items"] for endpoint in item["endpoints"]]
        return {endpoint["addresses"][0] for endpoint in endpoints if endpoint["conditions"]["ready"]}

    def update(self, **values: object) -> None:
        with self.changed:
            vars(self).update(values)
            self.changed.notify_all()

    def handle_error(self, *_: object) -> None:
        """Nodes drop their connections whenever their role changes."""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: RecordedAPI

    def do_GET(self) -> None:
        api, query = self.server, dict(parse_qsl(urlsplit(self.path).query))
        with api.changed:
            is_known = self.headers["Authorization"] == f"Bearer {api.token}"
            self.send_response(200 if is_known else 401)
            self.send_header("Transfer-Encoding", "chunked")
            self.end_headers()
            if is_known and "watch" in query:
                self.watch(int(query["resourceVersion"]))
            elif is_known:
                self.send(api.slices() if "endpointslices" in self.path else api.services)
        self.wfile.write(b"0\r\n\r\n")

    def watch(self, seen: int) -> None:
        api, expiries = self.server, self.server.expiries
        while api.expiries == expiries:
            for event in api.events[: api.position] if "endpointslices" in self.path else []:
                if version(event["object"]) > seen:
                    seen = version(event["object"])
                    self.send(event)
            api.changed.wait()
        self.send(api.expired)

    def send(self, document: object) -> None:
        line = json.dumps(document).encode() + b"\n"
        self.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))

    def log_message(self, *_: object) -> None:
        pass


def run(binary: str, folder: Path) -> None:
    example, pod_port = Example("kubernetes", binary, folder), free_ports(1)[0]
    api = RecordedAPI(pod_port)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*api_server_certificate(folder))
    api.socket = tls.wrap_socket(api.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=api.serve_forever, daemon=True).start()
    (folder / "token").write_text("first\n")
    (folder / "kubeconfig").write_text(f"""
        clusters:
        - name: c
          cluster:
            server: https://{SERVERS[0]}:{api.server_port}
            certificate-authority: kubernetes-ca.crt
            tls-server-name: kubernetes
        users: [{{ name: u, user: {{ tokenFile: token }} }}]
        contexts: [{{ name: x, context: {{ cluster: c, user: u }} }}]""")

    def is_in_force(pods: set[str]) -> bool:
        with contextlib.suppress(OSError):
            nodes = example.cluster.processes
            return all(example.backends(n, name).keys() == pods for n in nodes for name in ["orders", "catalog"])
        return False

    def responder() -> str | None:
        client = http.client.HTTPConnection(NODE_ADDRESSES[0], example.ports[80], TIMEOUT)
        with contextlib.suppress(OSError, http.client.HTTPException), contextlib.closing(client):
            client.request("GET", "/orders")
            return client.getresponse().read().decode()
        return None

    with example.running(kubernetes={"kubeconfig": "kubeconfig"}, timing="cautious"):
        old = api.ready()
        wait_for("the listed pods", lambda: is_in_force(old))
        api.update(position=len(api.events))
        new = api.ready()
        for pod in new:
            serve(pod, pod_port, lambda *_: True)
        wait_for("the pods after the update", lambda: is_in_force(new))
        wait_for("a response from a new pod", lambda: responder() in new - old)
        print("ok: Kubernetes: all nodes follow a rolling update")

        # This command succeeds only for a backend that the cluster has agreed on.
        for pod in new:
            example.change("backend", "enable", "orders", f"{pod}:{pod_port}")
        api.update(token="second", expiries=1, position=0)
        problem = wait_for("a warning", lambda: example.problem("status 401"))
        check("Kubernetes: an API that refuses is a warning", holds=problem["severity"] == "warning")
        wait_for("the last known pods", lambda: example.backends(1, "orders").keys() >= new)
        (folder / "token").write_text("second")
        wait_for("a new list with the new token", lambda: is_in_force(old) and not example.problem("status 401"))

        example.cluster.kill(2, 3)
        api.update(position=len(api.events))
        wait_for("the new pods on a node without a quorum", lambda: is_in_force(new))
        print("ok: Kubernetes: a new token takes effect, and a node without a quorum watches for itself")
