"""Runs a recipe on this machine. Only its host names, addresses and directories change, and it gains HTTPS."""

import contextlib
import http.client
import json
import os
import re
import ssl
from pathlib import Path
from urllib.parse import urlsplit

from lab.certificates import make_certificate
from lab.checks import CheckError
from lab.cluster import Cluster
from lab.ports import accepts, free_ports
from lab.process import spawn, stop
from lab.waiting import TIMEOUT, wait_for

APPLICATIONS = Path(__file__).parent / "applications"
LISTENER = '{ name: "web", port: 80 }'


def read_recipes(page):
    """Returns the code blocks of each section, by heading and language."""
    recipes = {}
    for section in re.split(r"^## ", page.read_text(), flags=re.MULTILINE)[1:]:
        heading = section.partition("\n")[0]
        blocks = re.findall(r"^```(\w+)\n(.*?)^```", section, re.MULTILINE | re.DOTALL)
        recipes[heading] = dict(blocks)
        if len(blocks) != len(recipes[heading]):
            raise CheckError(f"{page}: '{heading}' has two blocks in one language, of which only one would be tested")
    return recipes


def expect(what, found, wanted):
    if found != wanted:
        raise CheckError(f"{what}: found {found!r:.500}, but expected {wanted!r:.500}")
    print(f"ok: {what}", flush=True)


def connect(url):
    parts = urlsplit(url)
    if parts.scheme == "http":
        return http.client.HTTPConnection(parts.netloc, timeout=TIMEOUT)
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return http.client.HTTPSConnection(parts.netloc, timeout=TIMEOUT, context=context)


def fetch(url, method="GET", body=None, headers=None):
    """Returns the status, headers and body. The path is sent as it is, and an iterator as a chunked body."""
    with contextlib.closing(connect(url)) as connection:
        connection.request(method, "/" + url.split("/", 3)[3], body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read()


class Deployment:
    """`stack` stops the programs."""

    def __init__(self, binary, recipes, heading, folder, stack):
        self.recipes, self.heading, self.folder, self.stack = recipes, heading, folder, stack
        self.web_port, self.secure_port, self.backend_port = free_ports(3)
        self.cluster = stack.enter_context(Cluster(binary, folder))
        (folder / "srv").mkdir(parents=True)

    def block(self, language, heading=None):
        text = self.recipes[heading or self.heading][language]
        text = re.sub(r"/(srv|run)/", rf"{self.folder}/\1/", text)
        text = re.sub(r"\b10\.0\.0\.21:\d+", f"127.0.0.1:{self.backend_port}", text)
        return re.sub(r"\w+\.example\.org", "127.0.0.1", text)

    def start(self, name, command, environment=None):
        environment = os.environ | {"HOME": str(self.folder)} | (environment or {})
        self.stack.callback(stop, spawn(command, self.folder / f"{name}.log", environment))

    def start_backend(self, command, environment=None):
        self.start("backend", command, environment)
        wait_for("the backend", lambda: accepts(self.backend_port))

    def start_gateway(self):
        """Returns the URLs of the plain and the secure listener."""
        certificate = make_certificate(self.folder, "server", "DNS:server")
        secure = {"name": "secure", "port": 443, "tls": {"certificates": [certificate.files]}}
        text = self.block("json5").replace(LISTENER, f"{LISTENER}, {json.dumps(secure)}")
        (self.folder / "gateway.json5").write_text(text)
        listen = {"web": f"127.0.0.1:{self.web_port}", "secure": f"127.0.0.1:{self.secure_port}"}
        self.cluster.configure(
            [listen],
            virtualAddress=None,
            fileRoots=[str(self.folder / "srv")],
            buffering={"directory": str(self.folder)},
            accessLog={"to": "file", "path": str(self.folder / "access.log")},
        )
        self.cluster.start(1)
        self.cluster.wait_for_status(0)
        return [f"http://{listen['web']}", f"https://{listen['secure']}"]
