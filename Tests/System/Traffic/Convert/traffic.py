"""Generates requests from the words of a configuration, sends them, and runs the backends that describe them."""

import base64
import http.client
import ipaddress
import itertools
import json
import random
import re
import socket
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple

from lab.waiting import TIMEOUT

ANY_CERTIFICATE = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
ANY_CERTIFICATE.check_hostname, ANY_CERTIFICATE.verify_mode = False, ssl.CERT_NONE
HOP_HEADERS = {"connection", "content-length"}
# The gateway sends these even if the original does not, so behaviour.py compares their values.
GATEWAY_HEADERS = {"x-real-ip", "x-request-id", *(f"x-forwarded-{name}" for name in ("for", "proto", "host", "prefix"))}
GATEWAY_HEADERS |= {"x-forwarded-port", "x-consumer-name", "x-consumer-groups"}


class Request(NamedTuple):
    port: int
    is_tls: bool
    client: str
    method: str
    host: str
    target: str
    header: str


class Outcome(NamedTuple):
    """The status is 0 if the connection was closed. `content` is what a backend, a script or a file gave."""

    status: int
    content: str = ""
    location: str = ""
    headers: tuple = ()

    @property
    def is_refusal(self):
        return self.status == 0 or self.status >= 400

    @property
    def is_admitted(self):
        return 200 <= self.status < 300


class Echo(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1

    def respond(self):
        names = {name.lower() for name in self.headers} - HOP_HEADERS - GATEWAY_HEADERS - {"host"}
        headers = {name: ", ".join(self.headers.get_all(name)) for name in names}
        seen = [self.server.server_port, self.requestline.split()[1], self.headers["Host"], sorted(headers.items())]
        self.send_response(200)
        self.send_header("X-Echo", base64.b64encode(json.dumps(seen).encode()).decode())
        self.send_header("Content-Length", "0")
        self.send_header("Connection", "close")
        self.end_headers()

    do_GET = do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = respond  # noqa: N815

    def log_message(self, *_):
        pass


class Backend(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, *_):
        """Health checks and refused clients close their connections early."""


def start_backends(certificate):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate.path, certificate.key)
    for port in (9001, 9002, 9003, 9004, 9005, 9443, 9444):
        server = Backend(("127.0.0.1", port), Echo)
        if port > 9400:
            server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()


def hints(text, name):
    """A configuration names what its words do not reveal in comments such as `# paths: /a /b`."""
    return re.findall(rf"(?m)^# {name}: (.*)", text)


def listeners(text):
    found = {}
    for ports, options in re.findall(r"(?:bind|listen) +([][*:0-9.,]+)(?=[ ;\n])([^;\n]*)", text):
        for port in (part.rpartition(":")[2] for part in ports.split(",")):
            found[int(port)] = "ssl" in options.split() or port in hints(text, "tls")
    return sorted(found.items()) or [(80, False)]


def requests_for(text, seed, count):
    """Covers every combination of two properties, as far as `count` allows, with an emphasis on near misses."""
    rng = random.Random(seed)
    words = re.findall(r"(?<=[ ^])/[\w./%?=-]*", re.sub(r"/(srv|etc|dev)/\S+|# differs.*", "", text))
    endings = ["", "x", "/", "/a", *re.findall(r"(?<=[ \\])\.[a-z]{2,4}\b", text)]
    paths = {re.sub("//+", "/", word.rstrip("/") + ending) or "/" for word in [*words, "/a"] for ending in endings}
    paths = {
        path if path.startswith("/") else f"/{path}"
        for path in paths | {"/", *words, *" ".join(hints(text, "paths")).split()}
    }
    paths = sorted(path for path in paths if not re.search(r"/[.]+(/|$)|%(?!20)", path))
    hosts = ["unknown.test", *" ".join(hints(text, "hosts")).split(), *re.findall(r" ([a-z][a-z.]+\.org)\b", text)]
    networks = [ipaddress.ip_network(word, strict=False) for word in re.findall(r"\b10\.[\d.]+(?:/[\d.]+)?", text)]
    clients = ["10.200.0.1", *(str(network[network.num_addresses // 2]) for network in networks)]
    headers = ["", *hints(text, "header")]
    for path in itertools.islice(itertools.cycle(rng.sample(paths, len(paths))), count):
        spellings = [path.upper(), f"/{path}", f"/x/..{path}", re.sub("(?<=^/)[a-z]", percent_encoded, path)]
        target = rng.choice([path] * 12 + spellings)
        yield Request(
            *rng.choice(listeners(text)),
            client=rng.choice(clients),
            method=rng.choice(["GET"] * 4 + ["HEAD", "POST", "PUT", "DELETE"]),
            host=rng.choice(hosts),
            target=target + rng.choice(["", "", "?a=1"] if "?" not in target else [""]),
            header=rng.choice(headers),
        )


def percent_encoded(match):
    return f"%{ord(match[0]):02x}"


def send(request):
    lines = [f"{request.method} {request.target} HTTP/1.1", f"Host: {request.host}", "Accept: text/html"]
    lines += [*filter(None, [request.header]), "Content-Length: 0", "Connection: close", "", ""]
    try:
        connection = socket.create_connection(("127.0.0.1", request.port), TIMEOUT, (request.client, 0))
        if request.is_tls:
            connection = ANY_CERTIFICATE.wrap_socket(connection, server_hostname=request.host)
        with connection:
            connection.sendall("\r\n".join(lines).encode())
            response = http.client.HTTPResponse(connection, method=request.method)
            response.begin()
            body = response.read().decode()
    except (ConnectionError, ssl.SSLError):
        return Outcome(0)
    if response.status >= 400:
        return Outcome(response.status)
    location = re.sub(rf"(?i)^https?://{request.host}(:\d+)?(?=/)", "{origin}", response.getheader("Location", ""))
    is_other_scheme = response.getheader("Location", "").startswith("https:") != request.is_tls
    location = location.replace("{origin}", f"https://{request.host}" if is_other_scheme and not request.is_tls else "")
    shown = ("x-test-", "strict-transport", "cache-control: max-age")
    lines = {f"{name}: {response.getheader(name)}".lower() for name, _ in response.getheaders()}
    headers = sorted(line for line in lines if line.startswith(shown))
    echo = base64.b64decode(response.getheader("X-Echo", "")).decode()
    return Outcome(response.status, "" if location else echo or body, location, tuple(headers))
