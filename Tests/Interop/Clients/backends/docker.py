"""As much of Docker's daemon as `docker version`, `exec` and `attach` ask for: docker.py PORT.

What runs in its only container repeats its input.
"""

import json
import struct
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

STANDARD_OUTPUT = 1
CONTAINER = {
    "Id": "c1",
    "Name": "/box",
    "State": {"Status": "running", "Running": True},
    "Config": {"Tty": False, "OpenStdin": True},
}


class Daemon(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def reply(self, content: object) -> None:
        body = json.dumps(content).encode()
        self.send_response(200)
        self.send_header("Api-Version", "1.44")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def repeat(self) -> None:
        """Takes the connection over, in frames of Docker's stream."""
        if self.headers["Upgrade"] != "tcp":
            self.send_error(400, "no upgrade was asked for")
            return
        self.wfile.write(b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
        content = self.rfile.read()
        self.wfile.write(struct.pack(">BxxxL", STANDARD_OUTPUT, len(content)) + content)
        self.close_connection = True

    def do_GET(self) -> None:
        name = self.path.split("?")[0].split("/", 2)[-1]
        match name:
            case "version":
                self.reply({"Version": "1.2.3", "ApiVersion": "1.44", "MinAPIVersion": "1.24", "Os": "linux"})
            case "containers/box/json":
                self.reply(CONTAINER)
            case "exec/e1/json":
                self.reply({"ID": "e1", "Running": False, "ExitCode": 0})
            case _:
                self.reply({})

    do_HEAD = do_GET  # noqa: N815

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        name = self.path.split("?")[0].split("/", 2)[-1]
        match name:
            case "exec/e1/start" | "containers/box/attach":
                self.repeat()
            case "containers/box/wait":
                self.reply({"StatusCode": 0})
            case _:
                self.reply({"Id": "e1"})


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Daemon).serve_forever()
