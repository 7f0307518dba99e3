"""A real Kubernetes control plane, with local HTTP servers in place of the kubelet and its pods."""

import contextlib
import http.client
import itertools
import json
import os
import socket
import ssl
import subprocess
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from example import SERVERS, VIRTUAL_ADDRESS
from lab.checks import CheckError
from lab.process import spawn
from lab.waiting import TIMEOUT, wait_for

ACCOUNT = "system:serviceaccount:kube-system:gwnode"
PODS = "/api/v1/namespaces/shop/pods"
POD_PORT = 8080


class ControlPlane:
    """kubeadm writes the certificates to `pki`, and the administrator's kubeconfig to `super-admin.conf`."""

    def __init__(self, folder: Path, store: str, port: int) -> None:
        self.folder, self.store, self.port = folder, store, port
        self.environment = os.environ | {"KUBECONFIG": str(folder / "super-admin.conf"), "HOME": str(folder)}
        documents = {
            "InitConfiguration": {"localAPIEndpoint": {"advertiseAddress": "10.9.255.1", "bindPort": port}},
            "ClusterConfiguration": {
                "certificatesDir": f"{folder}/pki",
                "kubernetesVersion": self.shell("kubeadm version -o short"),
                "controlPlaneEndpoint": f"{SERVERS[0]}:{port}",
                "apiServer": {"certSANs": [VIRTUAL_ADDRESS]},
            },
        }
        texts = [json.dumps({"apiVersion": "kubeadm.k8s.io/v1beta4", "kind": k} | v) for k, v in documents.items()]
        (folder / "kubeadm.yaml").write_text("\n---\n".join(texts))
        self.shell(f"""
            for name in ca apiserver; do kubeadm init phase certs $name --config kubeadm.yaml; done
            kubeadm init phase kubeconfig super-admin --config kubeadm.yaml --kubeconfig-dir {folder}
            user() {{ kubectl config view --raw -o "jsonpath={{.users[0].user.client-$1-data}}" | base64 -d; }}
            user certificate > pki/admin.crt; user key > pki/admin.key; cp pki/ca.crt kubernetes-ca.crt""")
        self.tls = ssl.create_default_context(cafile=folder / "pki/ca.crt")
        self.tls.load_cert_chain(folder / "pki/admin.crt", folder / "pki/admin.key")
        rule = {"level": "Metadata", "users": [ACCOUNT], "omitStages": ["ResponseStarted", "ResponseComplete"]}
        (folder / "audit.json").write_text(
            json.dumps({"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [rule]})
        )

    def shell(self, script: str) -> str:
        result = subprocess.run(
            ["bash", "-ec", script], cwd=self.folder, env=self.environment, capture_output=True, text=True, check=False
        )
        if result.returncode != 0:
            raise CheckError(f"{script}\n{result.stderr}")
        return result.stdout.strip()

    def start_api(self, *options: str) -> None:
        command = (
            f"kube-apiserver --etcd-servers http://{self.store} --bind-address {SERVERS[0]} --secure-port {self.port}"
            " --tls-cert-file pki/apiserver.crt --tls-private-key-file pki/apiserver.key --client-ca-file pki/ca.crt"
            " --advertise-address 10.9.255.1 --endpoint-reconciler-type none --authorization-mode RBAC"
            " --service-account-issuer https://kubernetes --service-account-key-file pki/ca.key"
            " --service-account-signing-key-file pki/ca.key --service-cluster-ip-range 10.96.0.0/24"
            " --audit-policy-file audit.json --audit-log-path audit.jsonl"
        )
        self.api = spawn([*command.split(), *options], self.folder / "apiserver.out")
        wait_for("the API", lambda: self.call("GET", "/readyz") is not None, 2 * TIMEOUT)

    def start_controllers(self) -> None:
        command = (
            "kube-controller-manager --kubeconfig super-admin.conf --leader-elect=false --secure-port 0"
            " --controllers deployment,replicaset,endpointslice,serviceaccount,serviceaccount-token"
            " --service-account-private-key-file pki/ca.key --root-ca-file pki/ca.crt"
        )
        self.controllers = spawn(command.split(), self.folder / "controllers.out")

    def open(self, method: str, path: str, body: object = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPSConnection(SERVERS[0], self.port, timeout=TIMEOUT, context=self.tls)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Content-Type": kind, "Connection": "close"}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        return connection.getresponse()

    def call(self, method: str, path: str, body: object = None) -> dict[str, Any] | None:
        """Returns None if the API is away or refuses."""
        with contextlib.suppress(OSError, http.client.HTTPException), self.open(method, path, body) as response:
            text = response.read()
            if response.status < 300:
                return json.loads(text) if text.startswith(b"{") else {}
        return None

    def change(self, method: str, path: str, body: object = None) -> None:
        wait_for(f"{method} {path}", lambda: self.call(method, path, body) is not None)

    def compact(self) -> None:
        """Makes etcd forget its history, so that no watch can continue from an earlier version."""
        for number in range(2):
            self.change("PATCH", "/api/v1/namespaces/shop", {"metadata": {"labels": {"at": f"{time.time()}{number}"}}})
        revision = wait_for("a version", lambda: self.call("GET", "/api/v1/namespaces/shop"))["metadata"]
        body = json.dumps({"revision": revision["resourceVersion"]}).encode()
        urllib.request.urlopen(f"http://{self.store}/v3/kv/compaction", body, TIMEOUT).close()

    def requests_of_gateways(self) -> list[tuple[str, str]]:
        """Returns the verb and resource of each request that gwnode has made."""
        events = map(json.loads, (self.folder / "audit.jsonl").read_text().split("\n")[:-1])
        return [(e["verb"], e["objectRef"]["resource"]) for e in events if e["userAgent"] == "gwnode"]


class PodHandler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    server: "Pod"

    def setup(self) -> None:
        super().setup()
        self.server.connections.append(self.connection)

    def do_POST(self) -> None:
        self.server.last_request = time.monotonic()
        self.rfile.read(int(self.headers["Content-Length"]))
        time.sleep(3 if self.path.endswith("slow") else 0.02)
        self.send_response(200)
        self.send_header("Content-Length", str(len(self.server.image)))
        self.end_headers()
        self.wfile.write(self.server.image.encode())

    def log_message(self, *_: object) -> None:
        pass


class Pod(ThreadingHTTPServer):
    """Responds with the name of its image."""

    PRE_STOP_SECONDS = 2
    daemon_threads = False

    def __init__(self, address: str, image: str) -> None:
        super().__init__((address, POD_PORT), PodHandler)
        self.address, self.image = address, image
        self.connections: list[socket.socket] = []
        self.last_request = 0.0
        self.deleted_at: float | None = None
        self.has_stopped = False
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def terminate(self) -> None:
        """Keeps serving during a preStop hook, and then finishes only the requests that have begun."""
        time.sleep(self.PRE_STOP_SECONDS)
        self.shutdown()
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RD)
        self.server_close()
        self.has_stopped = True


class Kubelet(threading.Thread):
    """Schedules, starts and stops the pods of the namespace shop."""

    def __init__(self, plane: ControlPlane) -> None:
        super().__init__(daemon=True)
        self.plane = plane
        self.pods: dict[str, Pod] = {}
        self.addresses = (f"10.9.0.{number}" for number in itertools.count(101))
        self.is_stopped = threading.Event()
        plane.change("POST", "/api/v1/nodes", {"metadata": {"name": "worker"}})

    def run(self) -> None:
        while not self.is_stopped.wait(0.25):
            for pod in (self.plane.call("GET", PODS) or {}).get("items", []):
                self.update(pod["metadata"]["name"], pod)

    def update(self, name: str, pod: dict[str, Any]) -> None:
        server = self.pods.get(name)
        if "deletionTimestamp" in pod["metadata"]:
            if server is None or server.has_stopped:
                self.plane.call("DELETE", f"{PODS}/{name}?gracePeriodSeconds=0")
            elif server.deleted_at is None:
                server.deleted_at = time.monotonic()
                threading.Thread(target=server.terminate, daemon=True).start()
        elif "nodeName" not in pod["spec"]:
            binding = {"metadata": {"name": name}, "target": {"name": "worker"}}
            self.plane.call("POST", f"{PODS}/{name}/binding", binding)
        elif "podIP" not in pod["status"]:
            server = self.pods[name] = server or Pod(next(self.addresses), pod["spec"]["containers"][0]["image"])
            self.set_status(name, server, ready="False")
        elif server and pod["status"]["conditions"][0]["status"] == "False":
            self.set_status(name, server, ready="True")

    def set_status(self, name: str, server: Pod, ready: str) -> None:
        addresses = {"podIP": server.address, "podIPs": [{"ip": server.address}]}
        status = addresses | {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}
        self.plane.call("PATCH", f"{PODS}/{name}/status", {"status": status})

    def running(self) -> list[Pod]:
        return [pod for pod in list(self.pods.values()) if not pod.has_stopped]
