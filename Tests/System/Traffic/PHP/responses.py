"""What scripts send, and what gwnode's other features make of it."""

import gzip
import http.client
import socket
import socketserver
import struct
import threading

from lab.checks import check
from lab.php import serving_php
from lab.process import run
from lab.waiting import TIMEOUT, wait_for

SCRIPTS = {
    "status.php": "<?php http_response_code(418); setcookie('a', '1'); setcookie('b', '2'); echo 'tea';",
    "moved.php": "<?php header('Location: /new');",
    "same.php": "<?php http_response_code(304);",
    "large.php": "<?php echo str_repeat('0123456789', 500000);",
    "cookies.php": "<?php for ($n = 0; $n < 10; $n++) setcookie(\"c$n\", str_repeat('x', 2000)); echo 'set';",
    "noisy.php": "<?php error_log('disk full ' . str_repeat('x', 100000)); http_response_code(500);",
    "crash.php": "<?php echo str_repeat('x', 100000); flush(); posix_kill(getmypid(), 9);",
    "cached.php": "<?php header('Cache-Control: max-age=600'); echo bin2hex(random_bytes(8));",
    "pool.php": "<?php echo getenv('POOL');",
}


def record(kind, content):
    return struct.pack(">BBHHBB", 1, kind, 1, len(content), 0, 0) + content


END = record(3, bytes(8))
MALFORMED = {
    "a response in HTTP": b"HTTP/1.1 400 Bad Request\r\n\r\n",
    "no head": END,
    "an interim response": record(6, b"Status: 103\r\n\r\n") + END,
    "a line without a colon": record(6, b"Hello\r\n\r\n") + END,
    "a status that is no number": record(6, b"Status: fine\r\n\r\n") + END,
    "an overloaded server": record(3, bytes([0, 0, 0, 0, 2, 0, 0, 0])),
}


def check_responses(gateway):
    gateway.write(SCRIPTS)
    gateway.apply(gateway.route | {"compression": True})
    tea = gateway.send("/status.php")
    check("status and cookies arrive", holds=(tea.status, tea.headers.get_all("Set-Cookie")) == (418, ["a=1", "b=2"]))
    check("Location alone redirects", holds=gateway.send("/moved.php").status == 302)
    check(
        "304 and HEAD have no body",
        holds=[gateway.send(*a)[::2] for a in (["/same.php"], ["/large.php", "HEAD"])] == [(304, b""), (200, b"")],
    )
    check("a long head arrives", holds=len(gateway.send("/cookies.php").headers.get_all("Set-Cookie")) == 10)
    packed = gateway.send("/large.php", headers=[("Accept-Encoding", "gzip")]).body
    check("a long body is compressed", holds=gzip.decompress(packed) == b"0123456789" * 500_000)
    curl = ["curl", "-s", "--noproxy", "*", "--http2-prior-knowledge", f"http://127.0.0.1:{gateway.port}/a.php"]
    echo = run(*curl, "-T", "-", text="x" * 100_000).stdout
    check("an HTTP/2 upload without a length arrives", holds='"length":100000' in echo and "HTTP%2F2.0" in echo)
    try:
        is_cut = gateway.send("/crash.php", "POST").status == 502
    except (http.client.IncompleteRead, ConnectionError):
        is_cut = True
    check("the response of a crashed process does not look complete", holds=is_cut)


def check_standard_error(gateway):
    gateway.write(SCRIPTS)
    gateway.apply()
    gateway.send("/noisy.php")
    shown = wait_for(
        "stderr", lambda: "disk full" in (text := gateway.cluster.run("requests", "--status", "500")[1]) and text
    )
    check("stderr reaches the request's record, bounded", holds=len(shown) < 10_000)


def check_malformed_responses(gateway):
    class Replay(socketserver.BaseRequestHandler):
        def handle(self):
            if self.request.recv(65536):
                self.request.sendall(reply)
                self.request.recv(1)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Replay) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        gateway.apply(backends=[f"127.0.0.1:{server.server_address[1]}"], ejection={"consecutiveFailures": 0})
        for name, reply in MALFORMED.items():  # noqa: B007
            check(f"{name} gives 502", holds=gateway.send("/a.php").status == 502)
        wait_for("the reason", lambda: "FastCGI" in gateway.cluster.run("requests", "--format", "json")[1])
        server.shutdown()


def check_cache(gateway):
    gateway.apply(gateway.route | {"cache": True})
    bodies = [gateway.send(target).body for target in ("/cached.php", "/cached.php", "/cached.php?other")]
    check("the cache keeps a script's response", holds=bodies[0] == bodies[1] != bodies[2])


def check_pools(gateway):
    def pools(count):
        return {gateway.send("/pool.php", "POST", body=b"a").body for _ in range(count)}

    def states():
        return gateway.cluster.run("backend", "list")[1]

    folder, ping = gateway.folder, "ping.path = /ping"
    with serving_php(folder, "one", ["env[POOL] = one", ping], workers=1) as one:
        with serving_php(folder, "two", ["env[POOL] = two", ping], workers=1) as two:
            health = {"type": "http", "path": "/ping", "expect": "pong", "interval": "200ms", "timeout": "30s"}
            gateway.apply(backends=[f"unix:{one}", f"unix:{two}"], health=health)
            wait_for("both pools", lambda: pools(4) == {b"one", b"two"})
            with socket.create_connection(("127.0.0.1", gateway.port), TIMEOUT) as idle:
                idle.sendall(b"GET /pool.php HTTP/1.1\r\nHost: php.test\r\n\r\n")
                idle.recv(1)
                check("an idle client occupies no PHP process", holds=pools(20) == {b"one", b"two"})
        check("requests go to the pool that is left", holds=pools(10) == {b"one"})
        wait_for("a failed health check", lambda: "down" in states())
