"""The servers around the manual's cluster. They run on the switch, which has no route to any other network."""

import http.server
import socket
import ssl
import subprocess  # noqa: TC003
import threading
from pathlib import Path

from lab.certificates import make_certificate
from lab.network import add_switch, inside
from lab.pebble import Authority, SerialGate
from lab.process import spawn, stop
from lab.systemd import Container

VIP, CLIENT = "192.0.2.10", "192.0.2.100"
WEB_SERVERS = {f"web{number}": f"192.0.2.2{number}" for number in (1, 2, 3, 4)}
ECHO_SERVER, DEAD_SERVER, RECEIVER, NAME_SERVER = "192.0.2.25", "192.0.2.29", "192.0.2.40", "192.0.2.253"
RECORDS = [
    ("app.internal", WEB_SERVERS["web1"]),
    ("app.internal", WEB_SERVERS["web2"]),
    ("chat.example.net", RECEIVER),
    ("ping.example.net", RECEIVER),
    ("logs.example.net", CLIENT),
    *((f"gw{number}", f"192.0.2.1{number}") for number in (1, 2, 3)),
]
# Tests let nodes use only an ACME server on loopback, so each machine has a relay to Pebble there.
ACME_PORT = 14000
ACME_DIRECTORY = f"https://127.0.0.1:{ACME_PORT}/dir"
TRUSTED_ROOTS = "/etc/ssl/certs/ca-certificates.crt"
CERTIFICATE_SECONDS = 90 * 24 * 3600


class EchoServer(http.server.ThreadingHTTPServer):
    """Responds with the head of the request, and appends its URL and body to `log`."""

    def __init__(self, address: tuple[str, int], log: Path, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(address, EchoHandler)
        self.log = log
        log.touch()
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, daemon=True).start()


class EchoHandler(http.server.BaseHTTPRequestHandler):
    server: EchoServer

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode(errors="replace")
        with self.server.log.open("a") as log:
            log.write(f"{self.headers['Host']}{self.path} {' '.join(body.split())}\n")
        head = f"{self.requestline}\n{self.headers}".encode()
        self.send_response_only(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", str(len(head)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(head)

    do_HEAD = do_POST = do_PUT = do_DELETE = do_OPTIONS = do_GET  # noqa: N815


class Services:
    """They end with the script's namespaces."""

    def __init__(self, binary: Path, folder: Path) -> None:
        add_switch(*(f"{host}/24" for host in (RECEIVER, NAME_SERVER, ECHO_SERVER, DEAD_SERVER, *WEB_SERVERS.values())))
        self.binary, self.folder = binary, folder
        self.web_servers: dict[str, subprocess.Popen[bytes]] = {}
        for name in WEB_SERVERS:
            self.start_web_server(name)
        EchoServer((ECHO_SERVER, 8080), folder / "echo.log")
        start_name_server(folder)

        authority = make_certificate(folder, "authority")
        leaf = ["basicConstraints=CA:FALSE"]
        names = "DNS:example.org,DNS:*.example.org"
        self.site = make_certificate(folder, "example.org", names, issuer=authority, extensions=leaf)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(*make_certificate(folder, "chat", "DNS:*.example.net", issuer=authority, extensions=leaf))
        self.receiver = EchoServer((RECEIVER, 443), folder / "received.log", tls)

        self.pebble = Authority(folder, 80, 443, VIP, CERTIFICATE_SECONDS)
        self.roots = authority.path.read_text() + (folder / "pebble.crt").read_text()
        self.roots += self.pebble.root_certificate().decode()

    def start_web_server(self, name: str) -> None:
        command = [str(self.binary), "demo-backend", "--listen", f"{WEB_SERVERS[name]}:8080", "--name", name]
        self.web_servers[name] = spawn(command, self.folder / "web.log")

    def stop_web_server(self, name: str) -> None:
        stop(self.web_servers.pop(name))

    def connect(self, machine: Container) -> None:
        """Makes a running machine find and trust these servers."""
        (machine.root / "etc/resolv.conf").write_text(f"nameserver {NAME_SERVER}\n")
        (machine.root / TRUSTED_ROOTS.lstrip("/")).write_text(self.roots)
        machine.put(self.site.path, "/root/fullchain.pem")
        machine.put(self.site.key, "/root/privkey.pem")
        SerialGate(self.pebble.port, inside(machine.name, lambda: socket.create_server(("127.0.0.1", ACME_PORT))))


def start_name_server(folder: Path) -> None:
    options = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/", "--bind-interfaces"]
    records = [f"--address=/example.org/{VIP}", *(f"--host-record={name},{address}" for name, address in RECORDS)]
    spawn(["dnsmasq", *options, f"--listen-address={NAME_SERVER}", *records], folder / "dnsmasq.log")
