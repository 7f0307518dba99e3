"""Services of a real Kubernetes API as backends.

    Tests/run kubernetes [-- PART… --record]

The parts are rollouts, credentials and scale. --record replaces the responses in Tests/Corpus/kubernetes.
"""

import argparse
import contextlib
import http.client
import json
import os
import re
import shutil
import sys
import tempfile
import threading
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

import kubernetes_scale
from etcd_server import etcd
from example import EXAMPLES, NODE_ADDRESSES, SERVERS, VIRTUAL_ADDRESS, Example
from kubernetes_cluster import ACCOUNT, POD_PORT, ControlPlane, Kubelet
from kubernetes_replay import RECORDED
from lab.checks import check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.waiting import TIMEOUT, wait_for

DEPLOYMENTS = "/apis/apps/v1/namespaces/shop/deployments"
SLICES = "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices"
REPLICAS = 2


def template(image: str) -> dict[str, object]:
    return {"metadata": {"labels": {"app": "shop"}}, "spec": {"containers": [{"name": "app", "image": image}]}}


def deploy(plane: ControlPlane, example: Example) -> Kubelet:
    """Creates a Deployment with the example's two Services, and runs the commands of the example's README."""
    plane.change("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
    kubelet = Kubelet(plane)
    kubelet.start()
    specification = {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "shop"}}, "template": template("v0")}
    plane.change("POST", DEPLOYMENTS, {"metadata": {"name": "shop"}, "spec": specification})
    for name in ["orders", "catalog"]:
        ports = [{"name": "metrics", "port": 9100}, {"name": "http", "port": 80, "targetPort": POD_PORT}]
        service = {"metadata": {"name": name}, "spec": {"selector": {"app": "shop"}, "ports": ports}}
        plane.change("POST", "/api/v1/namespaces/shop/services", service)
    shutil.copy(EXAMPLES / "kubernetes/role.yaml", plane.folder)
    commands = re.findall(r"```sh\n(.*?)```", (EXAMPLES / "kubernetes/README.md").read_text(), re.DOTALL)[0]
    plane.shell(commands.replace("192.0.2.10:6443", f"{VIRTUAL_ADDRESS}:{example.ports[6443]}"))
    return kubelet


@contextlib.contextmanager
def requests(what: str, port: int, nodes: list[int]) -> Iterator[None]:
    """Sends POSTs, which the gateway cannot repeat once a pod has them. Some outlast their pod's preStop hook."""
    results: list[object] = []
    is_done = threading.Event()

    def send(node: int, path: str) -> None:
        client = http.client.HTTPConnection(NODE_ADDRESSES[node - 1], port, timeout=TIMEOUT)
        while not is_done.is_set():
            try:
                client.request("POST", path, b"order")
                response = client.getresponse()
                body = response.read()
                results.append(200 if response.status == 200 else (response.status, body))
            except (OSError, http.client.HTTPException) as error:
                results.append(error)
                return

    clients = [threading.Thread(target=send, args=(n, path)) for n in nodes for path in ["/orders", "/", "/slow"]]
    for client in clients:
        client.start()
    try:
        yield
    finally:
        is_done.set()
        for client in clients:
            client.join()
    failures = [result for result in results if result != 200]
    check(f"{what}: {len(failures)} of {len(results)} requests fail {failures[:3] or ''}", holds=not failures)


def rollouts(plane: ControlPlane, example: Example, kubelet: Kubelet, *, records: bool) -> None:
    cluster, port = example.cluster, example.ports[80]

    def wait_for_pods(image: str) -> None:
        def is_complete() -> bool:
            pods = kubelet.running()
            return [pod.image for pod in pods] == [image] * REPLICAS and all(
                example.backends(node, upstream).keys() == {pod.address for pod in pods}
                for node in cluster.processes
                for upstream in ["orders", "catalog"]
            )

        wait_for(f"pods of {image} as the only backends", is_complete, 2 * TIMEOUT)

    def roll_out(image: str, midway: Callable[[], object] = lambda: None) -> None:
        plane.change("PATCH", f"{DEPLOYMENTS}/shop", {"spec": {"template": template(image)}})
        wait_for("a terminating pod", lambda: any(pod.deleted_at for pod in kubelet.running()), 2 * TIMEOUT)
        midway()
        wait_for_pods(image)

    def restart_api() -> None:
        plane.api.kill()
        plane.controllers.kill()
        problem = wait_for("a warning", lambda: example.problem("cannot watch Kubernetes"))
        check(f"an API that is away is a warning: {problem['what']}", holds=problem["severity"] == "warning")
        # Without its cache, the API sends no bookmarks, so a watch can expire within the time of a test.
        plane.start_api("--watch-cache=false")
        plane.start_controllers()
        wait_for("the end of the warning", lambda: not example.problem("cannot watch Kubernetes"))

    def lists() -> int:
        return plane.requests_of_gateways().count(("list", "endpointslices"))

    # A starting API server takes all processors, which must not cause elections.
    with example.running(kubernetes={"kubeconfig": "kubeconfig"}, timing="cautious"):
        wait_for("the first pods", lambda: len(kubelet.running()) == REPLICAS)
        cluster.wait_until_connected()
        wait_for_pods("v0")
        recorder = recording(plane) if records else contextlib.nullcontext()
        with requests("a rolling update", port, cluster.nodes), recorder:
            roll_out("v1")
        late = max(pod.last_request - pod.deleted_at for pod in kubelet.pods.values() if pod.deleted_at)
        check(f"a terminating pod gets its last request after {max(late, 0):.2f} s", holds=late < 1)

        leader = cluster.wait_for_leader()
        with requests("the leader is killed", port, [node for node in cluster.nodes if node != leader]):
            roll_out("v2", lambda: cluster.kill(leader))
        cluster.start(leader)
        cluster.wait_until_connected()
        wait_for_pods("v2")

        with requests("the API restarts", port, cluster.nodes):
            roll_out("v3", restart_api)
        with requests("the watch expires", port, cluster.nodes):
            before = lists()
            plane.compact()
            wait_for("a new list", lambda: lists() > before)
            roll_out("v4")
        if records:
            (RECORDED / "expired.jsonl").write_bytes(plane.open("GET", f"{SLICES}?watch=1&resourceVersion=1").read())


@contextlib.contextmanager
def recording(plane: ControlPlane) -> Iterator[None]:
    RECORDED.mkdir(exist_ok=True)

    def save(name: str, path: str) -> dict[str, str]:
        text = plane.open("GET", path).read()
        (RECORDED / name).write_bytes(text)
        return dict(json.loads(text)["metadata"])

    save("services.json", "/api/v1/namespaces/shop/services")
    first = save("slices-1.json", f"{SLICES}?limit=1")
    version = save("slices-2.json", f"{SLICES}?limit=1&continue={first['continue']}")["resourceVersion"]
    yield
    query = f"watch=true&allowWatchBookmarks=true&timeoutSeconds=4&resourceVersion={version}"
    (RECORDED / "rollout.jsonl").write_bytes(plane.open("GET", f"{SLICES}?{query}").read())


def check_role(plane: ControlPlane) -> None:
    def rights(user: str, namespace: str) -> set[str]:
        lines = plane.shell(f"kubectl auth can-i --list --no-headers --as {user} -n {namespace}").splitlines()
        return {" ".join(line.split()) for line in lines}

    anybody = rights(f"{ACCOUNT}-not", "shop")
    rules = [re.findall(r"[\w-]+", line.replace(".discovery.k8s.io", "")) for line in rights(ACCOUNT, "shop") - anybody]
    granted = {(verb, resource) for resource, *verbs in rules for verb in verbs}
    check(f"the role grants what gwnode uses: {sorted(granted)}", holds=granted == set(plane.requests_of_gateways()))
    check("the role grants nothing in other namespaces", holds=rights(ACCOUNT, "default") == anybody)


def credentials(plane: ControlPlane, binary: str) -> None:
    """Starts a node with each kind of credentials. Only the administrator may read the namespace default."""
    account = "/var/run/secrets/kubernetes.io/serviceaccount"
    plane.shell(f"""
        mkdir -p {account}; cp pki/ca.crt {account}; kubectl create token -n kube-system gwnode > {account}/token
        kubectl config view --raw -o json > admin.json
        config() {{ kubectl config --kubeconfig files.yaml "$@"; }}
        config set-cluster c --server https://{SERVERS[0]}:{plane.port} --certificate-authority pki/ca.crt \
            --tls-server-name kubernetes.default
        config set-credentials admin --client-certificate pki/admin.crt --client-key pki/admin.key
        config set users.robot.tokenFile {account}/token
        for user in admin robot; do config set-context $user --cluster c --user $user; done
        config use-context admin""")
    cases = {
        "kubeadm's kubeconfig": ({"kubeconfig": "../super-admin.conf"}, True),
        "a kubeconfig in JSON": ({"kubeconfig": "../admin.json"}, True),
        "certificates in files": ({"kubeconfig": "../files.yaml"}, True),
        "another context, with a token file": ({"kubeconfig": "../files.yaml", "context": "robot"}, False),
        "a pod's service account": (None, False),
    }
    environment = os.environ | {"KUBERNETES_SERVICE_HOST": SERVERS[0], "KUBERNETES_SERVICE_PORT": str(plane.port)}
    for name, (settings, is_administrator) in cases.items():
        with Cluster(binary, Path(tempfile.mkdtemp(dir=plane.folder)), environment) as cluster:
            cluster.configure([{}], kubernetes=settings)
            backends = [{"kubernetes": "shop/orders:http"}, {"kubernetes": "default/missing"}]
            upstreams = [{"name": "app", "backends": backends}]
            listeners = [{"name": "web", "port": free_ports(1)[0]}]
            cluster.write("gateway.json5", {"listeners": listeners, "routes": [], "upstreams": upstreams})
            cluster.start(1)
            expected = ["of app: 2 endpoints", "does not exist" if is_administrator else "status 403"]
            try:
                wait_for(name, lambda c=cluster, e=expected: all(t in " ".join(c.run("status")[1].split()) for t in e))
            except Exception as error:
                error.add_note(cluster.run("status")[1])
                raise
            print(f"ok: {name}", flush=True)


def main(folder: Path) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("parts", nargs="*")
    parser.add_argument("--record", action="store_true")
    arguments = parser.parse_intermixed_args()
    parts = arguments.parts or ["rollouts", "credentials", "scale"]
    example = Example("kubernetes", arguments.binary, folder)
    with etcd(folder) as store:
        plane = ControlPlane(folder, store, example.ports[6443])
        plane.start_api()
        plane.start_controllers()
        kubelet = deploy(plane, example)
        if "rollouts" in parts:
            rollouts(plane, example, kubelet, records=arguments.record)
            check_role(plane)
        if "credentials" in parts:
            credentials(plane, arguments.binary)
        kubelet.is_stopped.set()
        plane.controllers.kill()
        if "scale" in parts:
            kubernetes_scale.run(plane, arguments.binary)
        plane.api.kill()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
        status = 0
        try:
            main(Path(temporary))
        except Exception:  # noqa: BLE001
            traceback.print_exc()
            status = 1
    # The pods' threads would keep the interpreter alive. All other processes end with the PID namespace.
    sys.stdout.flush()
    os._exit(status)
