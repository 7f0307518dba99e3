"""Chromium posts a form and calls an API from another site: Tests/run browser. Further arguments select scenarios."""

import contextlib
import sys
import tempfile
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lab.browser import Browser
from lab.certificates import make_certificate
from lab.checks import check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.process import ending_descendants

LIMIT = 10
POST_FORM = """
const form = Object.assign(document.createElement('form'), {method: 'POST', action: arguments[0]});
document.body.append(form);
form.submit();
"""
# Each call has a URL of its own, so that no preflight comes from the browser's cache.
CALL_API = """
const [url, count] = arguments, results = [];
return (async () => {
  for (let number = 0; number < count; number++) {
    results.push(await fetch(`${url}/${number}`, {method: 'PUT'}).then(
      response => [response.status, response.headers.get('Retry-After')], () => ['network error', null]));
  }
  return results;
})();
"""


class Backend(BaseHTTPRequestHandler):
    """Responds with the request's method and its own port."""

    def do_GET(self) -> None:
        body = f"{self.command} {self.connection.getsockname()[1]}".encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


@contextlib.contextmanager
def backend() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Backend) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def start_gateway(cluster: Cluster, backends: list[str]) -> int:
    """Returns the port of all sites."""
    (port,) = free_ports(1)
    certificate = make_certificate(cluster.folder, "sites", "DNS:shop.test,DNS:other.test")
    sides = [{"upstream": name, "weight": 50} for name in ("old", "new")]
    gateway = {
        "virtualAddresses": ["192.0.2.10"],
        "listeners": [{"name": "web", "port": 443, "tls": {"certificates": [certificate.files]}}],
        "rateLimits": [{"name": "calls", "requests": LIMIT, "per": "1h"}],
        "routes": [
            {"host": "other.test", "respond": {"body": "other"}},
            {"host": "shop.test", "path": "/sticky", "upstream": "app"},
            {"host": "shop.test", "path": "/split", "split": sides, "splitCookie": "side"},
            {"host": "shop.test", "path": "/api", "respond": {}, "cors": True, "rateLimits": ["calls"]},
        ],
        "upstreams": [
            {"name": "app", "backends": backends, "sticky": True},
            {"name": "old", "backends": backends[:1]},
            {"name": "new", "backends": backends[1:]},
        ],
    }
    cluster.write("gateway.json5", gateway)
    cluster.configure([{"web": f"127.0.0.1:{port}"}], virtualAddress=None)
    cluster.start(1)
    cluster.wait_for_status(0)
    return port


def post_from_another_site(browser: Browser, port: int, path: str, cookie: str) -> None:
    def shown(method: str) -> tuple[str, str]:
        """Returns the backend's port, and the cookie that the browser has afterwards."""

        def page() -> str | None:
            text = browser.run("return document.body.innerText")
            return text if text.startswith(method) else None

        return browser.wait(page, f"the {method} shows no page").split()[1], browser.call("GET", f"/cookie/{cookie}")[
            "value"
        ]

    url = f"https://shop.test:{port}{path}"
    browser.open(url)
    first = shown("GET")
    for _ in range(2):
        browser.open(f"https://other.test:{port}/")
        browser.run(POST_FORM, url)
        posted = shown("POST")
        check(f"a POST from another site to {path} keeps backend and cookie: {first}, {posted}", holds=posted == first)


def limit_with_preflights(browser: Browser, port: int) -> None:
    browser.open(f"https://other.test:{port}/")
    results = browser.run(CALL_API, f"https://shop.test:{port}/api", LIMIT + 1)
    statuses = [status for status, _ in results]
    check(f"the limit admits its full count: {statuses}", holds=statuses == [200] * LIMIT + [429])
    check(f"the page reads Retry-After: {results[-1][1]}", holds=int(results[-1][1] or 0) > 0)


SCENARIOS = {
    "sticky": lambda browser, port: post_from_another_site(browser, port, "/sticky", "gwnode-backend"),
    "split": lambda browser, port: post_from_another_site(browser, port, "/split", "side"),
    "limit": limit_with_preflights,
}


def main(binary: str, names: list[str]) -> None:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        stack.enter_context(ending_descendants())
        backends = [stack.enter_context(backend()) for _ in range(2)]
        port = start_gateway(stack.enter_context(Cluster(binary, folder)), backends)
        arguments = ["--no-proxy-server", "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND"]
        browser = stack.enter_context(Browser(folder / "browser", arguments))
        browser.devtools("Security.setIgnoreCertificateErrors", ignore=True)
        for name in names or SCENARIOS:
            SCENARIOS[name](browser, port)


if __name__ == "__main__":
    main(sys.argv[1], sys.argv[2:])
