"""A cluster that uses everything that the dashboard shows, with traffic."""

import contextlib
import json
import secrets
import threading
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab.certificates import make_certificate
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.process import serving
from lab.waiting import TIMEOUT, wait_for

KEY = "the-key-of-mobile"
MARKUP = "<img/src=x/onerror=alert(1)>"


class Site:
    def __init__(self, cluster: Cluster, backend: int) -> None:
        self.cluster = cluster
        self.backend = f"127.0.0.1:{backend}"
        self.web, self.secure, self.tcp, dead, *self.own = free_ports(7)
        self.dead_backend = f"127.0.0.1:{dead}"
        self.token = cluster.require_admin_token()
        self.certificate = make_certificate(cluster.folder, "file", "DNS:file.example.org", days=365)
        cluster.write("gateway.json5", self.gateway_file())
        listen = [{"web": f"127.0.0.1:{port}"} for port in self.own]
        cluster.configure(listen, timing="cautious", encryptionKey="encryption.key", workers=1)

    def gateway_file(self) -> dict[str, Any]:
        tls = {"certificates": [self.certificate.files]}
        return {
            "virtualAddresses": ["127.0.0.100"],
            "listeners": [{"name": "web", "port": self.web}, {"name": "secure", "port": self.secure, "tls": tls}],
            "rateLimits": [
                {"name": "plan", "requests": 2, "per": "1m", "by": "consumer"},
                {"name": "paid", "requests": 1000, "resets": "monthly", "by": "consumer", "consumers": ["mobile"]},
            ],
            "routes": [
                {"name": "api", "path": "/api", "upstream": "app", "auth": ["key"], "rateLimits": ["plan"]},
                {"name": "shop", "path": "/shop", "upstream": "app", "cache": {"lifetime": "1h"}},
                {"name": "status", "path": "/status", "upstream": "app"},
                {"name": "broken", "path": "/broken", "upstream": "gone"},
                {"path": "/split", "split": [{"upstream": "app", "weight": 9}, {"upstream": "gone"}]},
                {
                    "path": "/markup",
                    "match": {"headers": {"X-Markup": MARKUP}},
                    "auth": ["key"],
                    "rateLimits": ["paid"],
                    "respond": {"status": 204},
                },
            ],
            "upstreams": [
                {"name": "app", "backends": [self.backend], "health": {"type": "none"}},
                {"name": "gone", "backends": [self.dead_backend], "health": {"type": "none"}},
            ],
        }

    def start(self) -> None:
        self.cluster.start(1, 2, 3)
        self.cluster.wait_until_connected()
        self.call("POST", "/v1/consumers", {"consumers": [{"name": "mobile", "groups": ["apps"], "keys": [KEY]}]})
        pem = make_certificate(self.cluster.folder, "stored", "DNS:stored.example.org", days=5).bundle().read_text()
        self.call("PUT", "/v1/certificates/partners", {"pem": pem})
        settings = self.gateway_file()
        acme = {"directory": f"https://{self.dead_backend}/", "names": ["acme.example.org"]}
        settings["listeners"][1]["tls"]["acme"] = acme
        settings["listeners"][1]["tls"]["certificates"].append("partners")
        settings["listeners"].append({"name": "database", "port": self.tcp, "forwardTo": "app"})
        self.cluster.write("gateway.json5", settings)
        self.command("config", "apply", "--yes", "gateway.json5", "--message", MARKUP)

    def address(self, node: int) -> str:
        return f"http://127.0.0.1:{self.cluster.admin_ports[node]}"

    def command(self, *arguments: str) -> None:
        """Repeats the command until it succeeds, because the leader can change on a slow machine."""
        wait_for(" ".join(arguments), lambda: self.cluster.run(*arguments, via=self.cluster.processes)[0] == 0)

    def call(self, method: str, path: str, document: object = None) -> dict[str, Any]:
        """Repeats an admin request until it succeeds."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        body = None if document is None else json.dumps(document).encode()
        request = urllib.request.Request(self.address(min(self.cluster.processes)) + path, body, headers, method=method)

        def attempt() -> dict[str, Any] | None:
            with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=TIMEOUT) as response:
                return dict(json.load(response))
            return None

        return wait_for(f"{method} {path}", attempt)

    def create_token(self, **grant: object) -> str:
        # An attempt that timed out may still have taken the name, so each one uses another.
        def attempt() -> str | None:
            arguments = [word for name, value in grant.items() for word in (f"--{name}", str(value))]
            code, output = self.cluster.run("tokens", "create", f"t{secrets.token_hex(4)}", *arguments)
            return output.split()[-1] if code == 0 else None

        return wait_for("a token", attempt)

    def use_quota(self) -> None:
        """Sends one request that counts against the quota, which the other traffic leaves alone."""
        headers = {"apikey": KEY, "X-Markup": MARKUP}
        request = urllib.request.Request(f"http://127.0.0.1:{self.own[0]}/markup", headers=headers)
        with urllib.request.urlopen(request, timeout=TIMEOUT) as response:
            response.read()

    def send_traffic(self, is_over: threading.Event) -> None:
        requests = [("/api/orders", KEY), ("/api/orders", ""), ("/shop/cart", ""), ("/broken", "")]
        requests += [("/status", ""), (f"/nowhere/{MARKUP}", "")]
        while not is_over.wait(0.25):
            for path, key in requests:
                headers = {"apikey": key} if key else {}
                request = urllib.request.Request(f"http://127.0.0.1:{self.own[0]}{path}", headers=headers)
                with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=5) as response:
                    response.read()


@contextlib.contextmanager
def running_site(binary: str, folder: Path) -> Iterator[Site]:
    (port,) = free_ports(1)
    backend = [binary, "demo-backend", "--listen", f"127.0.0.1:{port}"]
    with Cluster(binary, folder) as cluster, serving(backend, port, folder / "backend"):
        site, is_over = Site(cluster, port), threading.Event()
        try:
            site.start()
            threading.Thread(target=site.send_traffic, args=[is_over], daemon=True).start()
            yield site
        except Exception:
            print(cluster.log_tails())
            raise
        finally:
            is_over.set()
