"""Three nodes get, share and renew certificates; exit 1 unless all goes as docs/security/acme.md says."""

import base64
import contextlib
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

from gateway import NODES, TIMEOUT, Gateway, address
from lab.checks import CheckError, check
from lab.pebble import Authority, Gate
from lab.ports import free_ports
from lab.process import stop
from lab.waiting import wait_for

# The requests for directory, nonce, account, order and authorization precede the one that starts validation.
REQUESTS_BEFORE_CHALLENGE = 5
LIFETIME = 60


def kill_leader(cluster: Gateway, gate: Gate) -> int:
    """Kills the leader between the order and its challenge."""
    wait_for("the challenge", gate.is_held.is_set, TIMEOUT)
    leader = cluster.wait_for_leader()
    cluster.kill(leader)
    gate.is_open.set()
    return leader


def check_secrets(cluster: Gateway, folder: Path) -> None:
    """Looks for keys in everything that is stored or sent in the clear."""
    backup = folder / "backup"
    cluster.check_output("snapshot", "save", str(backup), "--key-saved-separately", "--config", "gw1.json5", via=[])
    stored = [path for n in NODES for path in (folder / f"data{n}").rglob("*") if path.is_file()]
    texts = {str(backup): backup.read_bytes()}
    for file in stored:
        # Nodes write a file under another name first.
        with contextlib.suppress(FileNotFoundError):
            if file.name != "encryption.key":
                texts[str(file)] = file.read_bytes()
    for path in ("/v1/status", "/v1/config", "/v1/events", "/metrics"):
        texts[path] = cluster.get(1, path)
    text = cluster.key(1).read_bytes().strip()
    check("all nodes have one key", holds={cluster.key(n).read_bytes().strip() for n in NODES} == {text})
    for secret in (b"PRIVATE KEY", text, base64.b64decode(text)):
        found = [name for name, content in texts.items() if secret in content]
        check(f"no secret in {len(texts)} files and responses {found or ''}", holds=not found)


def check_status(cluster: Gateway, name: str) -> None:
    def find() -> dict[str, Any] | None:
        known = cluster.status(2).get("certificates", [])
        return next((one for one in known if one["name"] == name and one.get("expiresAt")), None)

    # A node that has just started reports its stored certificates before it has the cluster's state.
    certificate = wait_for("the certificate in the status", find, TIMEOUT)
    check("the status has the times of expiry and renewal", holds=certificate["renewsAt"] < certificate["expiresAt"])
    metric = f'gwnode_acme_certificate_renewal_timestamp_seconds{{name="{name}"}}'
    check("so do the metrics", holds=metric.encode() in cluster.get(2, "/metrics"))
    # The exit code is ignored, because it also reports nodes that have just started.
    _, page = cluster.run("status", "--config", "gw2.json5", via=[])
    check("gwnode status shows it", holds=f"certificate {name}: expires" in page)


def run(binary: str, folder: Path) -> None:
    http, https = free_ports(2)
    # The node that receives the validation request need not be the leader.
    authority = Authority(folder, http, https, address(2), LIFETIME)
    gate = Gate(authority.port, REQUESTS_BEFORE_CHALLENGE)
    cluster = Gateway(binary, folder, http, https)
    acme: dict[str, Any] = {
        "email": "ops@shop.test",
        "directory": f"https://localhost:{gate.port}/dir",
        "authority": str(folder / "pebble.crt"),
        "names": ["shop.test"],
    }
    with contextlib.closing(authority), cluster:
        cluster.write_gateway_file(acme)
        cluster.start(*NODES)
        leader = kill_leader(cluster, gate)
        rest = [n for n in NODES if n != leader]
        if leader == 2:
            cluster.start(leader)
        first = cluster.shared("shop.test", *rest)
        check("the next leader continued the same order", holds=authority.orders == 1)
        if leader != 2:
            cluster.start(leader)
        check("a node that comes back has the certificate", holds=cluster.shared("shop.test", *NODES) == first)
        cluster.stop(*NODES)
        cluster.start(1)
        check("its first handshake without a quorum has it", holds=cluster.first_certificate(1, "shop.test") == first)
        cluster.start(2, 3)
        check("a restart keeps it", holds=cluster.shared("shop.test", *NODES) == first)
        check("and orders nothing", holds=authority.orders == 1)
        check_status(cluster, "shop.test")
        check_secrets(cluster, folder)
        cluster.wait_until_connected()
        cluster.check_output("encryption-key", "rotate", "--config", "gw1.json5", via=[])
        check("a new encryption key keeps it", holds=cluster.shared("shop.test", *NODES) == first)
        check("and orders nothing either", holds=authority.orders == 1)
        stop(authority.pebble)
        authority.start(refused_nonces=50)
        cluster.shared("shop.test", *NODES, besides=first)
        check("it was renewed by one order, with nonces refused and the account forgotten", holds=authority.orders == 1)
        acme["names"] = ["api.test", "gone.test"]
        authority.break_name("gone.test")
        cluster.write_gateway_file(acme, has_http=False)
        cluster.check_output("config", "apply", "--yes", "gateway.json5", "--config", "gw1.json5", via=[])
        cluster.shared("api.test", *NODES)
        check("without port 80 a name is proven by TLS", holds=True)
        problem = wait_for(
            "the problem in the status",
            lambda: next((p for p in cluster.status(3).get("problems", []) if "gone.test" in p["subject"]), None),
            TIMEOUT,
        )
        check(f"the failure is reported: {problem['what']}; {problem['effect']}", holds="DNS" in problem["effect"])


def run_without_encryption(binary: str, folder: Path) -> None:
    """Without TLS between them the nodes cannot share the key, so the operator copies it."""
    http, https = free_ports(2)
    authority = Authority(folder, http, https, address(1), LIFETIME)
    cluster = Gateway(binary, folder, http, https, tls=False)
    directory = f"https://localhost:{authority.port}/dir"
    with contextlib.closing(authority), cluster:
        cluster.write_gateway_file(
            {"directory": directory, "authority": str(folder / "pebble.crt"), "names": ["shop.test"]}
        )
        cluster.start(*NODES)
        owner = wait_for("a key", lambda: next((n for n in NODES if cluster.key(n).exists()), None), TIMEOUT)
        others = [n for n in NODES if n != owner]
        hints = [f"scp 127.0.0.1:{cluster.key(n)} gwnode.key" for n in others]
        wait_for("a hint", lambda: all(line in str(cluster.status(owner).get("problems")) for line in hints), TIMEOUT)
        check("nodes without the key say what to do", holds=authority.orders == 0)
        shutil.copy2(cluster.key(owner), cluster.key(others[0]))
        cluster.shared("shop.test", owner, others[0])
        check("with the key at most nodes the certificate is ordered", holds=authority.orders == 1)
        node_file = f"gw{others[1]}.json5"
        cluster.check_output("encryption-key", "import", str(cluster.key(owner)), "--config", node_file, via=[])
        cluster.shared("shop.test", *NODES)


def main() -> int:
    with tempfile.TemporaryDirectory(prefix="gwnode-acme-") as name:
        folder = Path(name)
        try:
            for part in (run, run_without_encryption):
                (folder / part.__name__).mkdir()
                part(sys.argv[1], folder / part.__name__)
        except CheckError as error:
            print(f"FAILED: {error}")
            for log in sorted(folder.glob("*/*.log")):
                print(f"--- {log.name}\n" + "\n".join(log.read_text(errors="replace").splitlines()[-60:]))
            return 1
    return 0


sys.exit(main())
