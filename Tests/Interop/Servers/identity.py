"""Chromium signs in at Glewlwyd: through gwnode itself, and through oauth2-proxy with the manual's recipe.

`Tests/run identity` passes the binary and the folder that `make tool-identity` fills.
"""

import json
import os
import re
import shlex
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from glewlwyd import glewlwyd
from lab import ROOT
from lab.ports import free_ports
from lab.process import ending_descendants, serving
from sign_in import CALLBACK, CLIENT_SECRET, SIGNED_OUT, Site, log_in, running_site, scenario

MANUAL = ROOT / "docs/security/authentication.md"


class Application(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        body = f"{self.headers['X-Auth-Request-Email']} as {self.headers['X-Consumer-Name']}".encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object, **__: object) -> None:
        """Keeps requests out of the output."""


def own_sign_in(site: Site, tools: Path, folder: Path) -> None:
    with glewlwyd(tools / "glewlwyd", folder / "glewlwyd", site.origin + CALLBACK, site.origin + SIGNED_OUT) as issuer:
        scenario(site, issuer)


def oauth2_proxy(site: Site, tools: Path, folder: Path) -> None:
    """Only the addresses of the recipe are replaced."""
    (port,) = free_ports(1)
    application = ThreadingHTTPServer(("127.0.0.1", 0), Application)
    threading.Thread(target=application.serve_forever, daemon=True).start()
    with glewlwyd(tools / "glewlwyd", folder / "glewlwyd", f"{site.origin}/oauth2/callback", site.origin) as issuer:
        recipe = MANUAL.read_text().partition("### oauth2-proxy")[2].replace("https://id.example.org", issuer.url)
        recipe = recipe.replace("app.example.org", f"{site.address}:{site.port}")
        ports = {":4180": f":{port}", ":3000": f":{application.server_address[1]}"}
        recipe = re.sub(r":(4180|3000)\b", lambda found: ports[found[0]], recipe)
        settings, command = re.findall(r"```\w+\n(.*?)```", recipe, re.DOTALL)[:2]
        program, *options = shlex.split(command.replace("\\\n", ""))
        secrets = {"OAUTH2_PROXY_CLIENT_SECRET": CLIENT_SECRET, "OAUTH2_PROXY_COOKIE_SECRET": os.urandom(16).hex()}
        with serving([f"{tools}/oauth2-proxy/bin/{program}", *options], port, folder / "proxy", secrets) as log:
            site.write({})
            file = folder / "gateway.json5"
            file.write_text("{" + settings + json.dumps(json.loads(file.read_text()))[1:])
            site.command("config", "apply", "--yes", "gateway.json5")
            site.visit("/oauth2/auth", "Unauthorized")
            target = "/deep/page?a=1&b=2"
            site.browser.open(site.origin + target)

            def arrives() -> bool:
                log_in(site.browser)
                return site.shows(target, "anna@example.org as sso/")

            try:
                site.browser.wait(arrives, "the browser does not land on its page")
            except AssertionError:
                print(log.read_text())
                raise
    print("ok: the manual's recipe for oauth2-proxy signs in and returns to the page")


def main() -> None:
    for test in (own_sign_in, oauth2_proxy):
        with tempfile.TemporaryDirectory() as name, ending_descendants(), running_site(sys.argv[1], Path(name)) as site:
            test(site, Path(sys.argv[2]), Path(name))


if __name__ == "__main__":
    main()
