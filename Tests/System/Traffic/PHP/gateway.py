"""One node with a PHP site, and a client that sends exactly the bytes it is given."""

import http.client
import json
import socket
from typing import NamedTuple

from lab.ports import free_port
from lab.waiting import TIMEOUT

SOURCE = "a secret in the source"
ECHO = f"""<?php // {SOURCE}
$body = file_get_contents('php://input');
$server = array_map(fn($value) => is_string($value) ? rawurlencode($value) : $value, $_SERVER);
header('Content-Type: application/json');
echo json_encode(['server' => $server, 'length' => strlen($body), 'digest' => md5($body)]);
"""


class Response(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def echo(self):
        return json.loads(self.body)

    @property
    def script(self):
        """The file of the script that has run, or None."""
        is_echo = self.headers["Content-Type"] == "application/json" and b'"server"' in self.body
        return self.echo["server"]["SCRIPT_FILENAME"].replace("%2F", "/") if is_echo else None


def send(port, target, method="GET", headers=(), body=b""):
    names = {name.lower() for name, _ in headers}
    fields = [*([] if "host" in names else [("Host", "php.test")]), *headers]
    if body and "transfer-encoding" not in names:
        fields.append(("Content-Length", len(body)))
    head = "".join([f"{method} {target} HTTP/1.1\r\n", *(f"{name}: {value}\r\n" for name, value in fields), "\r\n"])
    with socket.create_connection(("127.0.0.1", port), TIMEOUT) as connection:
        connection.sendall(head.encode("latin-1") + body)
        with http.client.HTTPResponse(connection, method=method) as response:
            response.begin()
            return Response(response.status, response.headers, response.read())


class Gateway:
    def __init__(self, cluster, php_socket):
        self.cluster, self.folder, self.port = cluster, cluster.folder, free_port()
        self.root = self.folder / "sites/main"
        self.root.mkdir(parents=True)
        self.php = {"name": "php", "protocol": "fastcgi", "backends": [f"unix:{php_socket}"]}
        self.route = {"path": "/", "files": str(self.root), "upstream": "php"}
        self.listeners = [{"name": "web", "port": self.port, "http2": True}]
        cluster.write("gateway.json5", {"listeners": self.listeners, "routes": []})
        cluster.configure([{"web": f"127.0.0.1:{self.port}"}], fileRoots=[str(self.root.parent)])
        cluster.start(1)
        cluster.wait_until_connected()

    def write(self, files, root=None):
        for name, text in files.items():
            path = (root or self.root) / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)

    def apply(self, *routes, **upstream):
        self.apply_file({"routes": list(routes or [self.route]), "upstreams": [self.php | upstream]})

    def apply_file(self, keys):
        self.cluster.write("new.json5", {"listeners": self.listeners} | keys)
        self.cluster.check_output("config", "apply", "--yes", "new.json5")

    def send(self, *arguments, **options):
        return send(self.port, *arguments, **options)
