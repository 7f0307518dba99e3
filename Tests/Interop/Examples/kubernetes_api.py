"""kubectl works through the gateway while real API servers stop."""

import subprocess
from pathlib import Path

from etcd_server import etcd
from example import SERVERS, VIRTUAL_ADDRESS, Example, api_server_certificate, output_of
from lab.certificates import RSA_KEY, make_certificate
from lab.checks import check
from lab.process import spawn
from lab.waiting import wait_for


def run(binary: str, folder: Path) -> None:
    example = Example("kubernetes", binary, folder)
    port = example.ports[6443]
    certificate, key = api_server_certificate(folder)
    make_certificate(folder, "eva", subject="/O=system:masters/CN=eva", key=RSA_KEY)

    def kubectl(arguments: str) -> str | None:
        command = (
            f"kubectl --kubeconfig /dev/null --cache-dir cache --server https://{VIRTUAL_ADDRESS}:{port}"
            f" --certificate-authority {certificate} --client-certificate eva.crt --client-key eva.key {arguments}"
        )
        return output_of(*command.split(), folder=folder)

    def start(host: str, store: str) -> subprocess.Popen[bytes]:
        command = (
            f"kube-apiserver --etcd-servers http://{store} --bind-address {host} --secure-port {port}"
            f" --tls-cert-file {certificate} --tls-private-key-file {key} --client-ca-file eva.crt"
            " --advertise-address 192.0.2.10 --endpoint-reconciler-type none --authorization-mode RBAC"
            f" --service-account-issuer https://kubernetes --service-account-key-file eva.key"
            f" --service-account-signing-key-file eva.key --service-cluster-ip-range 10.96.0.0/24"
        )
        return spawn(command.split(), folder / f"apiserver-{host}.log")

    with etcd(folder) as store, example.running():
        servers = {}
        for host in SERVERS:
            servers[host] = start(host, store)
            example.wait_for_backend("api-servers", host, healthy=True, reason="status 200")
        wait_for("a change", lambda: kubectl("create configmap colors --from-literal sky=blue"))
        user = kubectl("auth whoami -o jsonpath={.status.userInfo.username}")
        check("Kubernetes: the API server sees the client's certificate", holds=user == "eva")
        for host in SERVERS[:-1]:
            servers[host].kill()
            colors = [kubectl("get configmap colors -o jsonpath={.data.sky}") for _ in range(6)]
            check(f"Kubernetes: no command fails after {host} is killed", holds=set(colors) == {"blue"})
            example.wait_for_backend("api-servers", host, healthy=False)
        servers[SERVERS[-1]].kill()
