"""Observes what routing alone does not show: failing backends, forwarding headers, sizes and timeouts.

Each program has one configuration, in which the first segment of a path chooses the case.
"""

import http.client
import json
import threading

import traffic
from lab.waiting import TIMEOUT

WORKING, FAILING, CLOSED = "127.0.0.1:9011", "127.0.0.1:9012", "127.0.0.1:9013"
NGINX = f"""
upstream mixed {{ server {WORKING} max_fails=0; server {FAILING} max_fails=0; }}
upstream standby {{ server {FAILING}; server {WORKING} backup; }}
upstream half {{ server {CLOSED}; server {WORKING}; }}
upstream replaced {{ server {CLOSED}; server {WORKING} backup; }}
server {{
    listen 8080;
    large_client_header_buffers 4 64k;
    proxy_buffer_size 64k;
    proxy_buffers 4 64k;
    proxy_set_header Host $http_host;
    proxy_set_header Origin $http_origin;
    proxy_set_header X-Real-IP $remote_addr;
    proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
    proxy_set_header X-Forwarded-Proto https;
    proxy_set_header X-Forwarded-Port $server_port;
    proxy_set_header Forwarded "for=$remote_addr;proto=$scheme";
    location / {{ proxy_pass http://{WORKING}; }}
    location /uploads/ {{ client_max_body_size 2m; proxy_pass http://{WORKING}; }}
    location /silent/ {{ proxy_read_timeout 200ms; proxy_pass http://{WORKING}; }}
    location /mixed/ {{ proxy_pass http://mixed; }}
    location /standby/ {{ proxy_pass http://standby; }}
    location /half/ {{ proxy_pass http://half; }}
    location /replaced/ {{ proxy_pass http://replaced; }}
}}
"""
HAPROXY = f"""
global
    maxconn 100
    tune.bufsize 65536
defaults
    mode http
    option redispatch 1
    timeout connect 30s
    timeout client 1m
    timeout server 1m
frontend www
    bind :8080
    option forwardfor
    http-request set-header X-Forwarded-Proto https
    http-request set-header X-Forwarded-Port %[dst_port]
    use_backend silent if {{ path_beg /silent/ }}
    use_backend mixed if {{ path_beg /mixed/ }}
    use_backend standby if {{ path_beg /standby/ }}
    use_backend half if {{ path_beg /half/ }}
    default_backend working
backend working
    server a {WORKING}
backend silent
    timeout server 200ms
    server a {WORKING}
backend mixed
    balance roundrobin
    server a {WORKING}
    server b {FAILING}
backend standby
    server a {FAILING}
    server b {WORKING} backup
backend half
    balance roundrobin
    server a {CLOSED}
    server b {WORKING}
"""
CONFIGURATIONS = {"behaviour.conf": NGINX, "behaviour.cfg": HAPROXY}
CLIENT_HEADERS = {"Authorization": "Bearer a", "Cookie": "a=1; b=2", "Range": "bytes=0-", "If-None-Match": '"a"'}


class Application(traffic.Echo):
    def respond(self):
        size = len(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        if self.path.startswith("/silent/"):
            # The read ends when the proxy gives up.
            self.rfile.read(1)
            self.close_connection = True
            return
        headers = {name.lower(): ", ".join(self.headers.get_all(name)) for name in self.headers}
        body = json.dumps({"headers": headers, "size": size}).encode()
        self.send_response(503 if FAILING.endswith(f":{self.server.server_port}") else 200)
        if self.path == "/large-head":
            self.send_header("X-Large", "a" * 40_000)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = respond  # noqa: N815


def start_backends():
    for address in (WORKING, FAILING):
        host, port = address.split(":")
        threading.Thread(target=traffic.Backend((host, int(port)), Application).serve_forever, daemon=True).start()


def ask(target, headers=None, body=None):
    """Returns the status, and what the backend has seen if it has accepted the request."""
    connection = http.client.HTTPConnection("127.0.0.1", 8080, timeout=TIMEOUT)
    try:
        connection.request("POST" if body else "GET", target, body, headers or {})
        response = connection.getresponse()
        return response.status, json.loads(response.read()) if response.status == 200 else {}
    finally:
        connection.close()


def upload(target, size):
    status, seen = ask(target, body=bytes(size))
    return status, seen.get("size")


def later_statuses(target):
    """The first requests give the proxy its chance to eject a backend."""
    statuses = [ask(target)[0] for _ in range(40)]
    return set(statuses[20:])


def observe():
    headers = ask("/", CLIENT_HEADERS)[1]["headers"]
    return {
        **{name: value for name, value in headers.items() if name not in traffic.HOP_HEADERS},
        "one of two backends responds with 503": later_statuses("/mixed/"),
        "the primary responds with 503": later_statuses("/standby/"),
        "one of two backends is closed": {upload("/half/", 1) for _ in range(6)},
        "the primary is closed": {ask("/replaced/")[0] for _ in range(6)},
        "the backend never responds": ask("/silent/")[0],
        "a long URL": ask("/?" + "a" * 20_000)[0],
        "a large request header": ask("/", {"Cookie": "a" * 40_000})[0],
        "a large response header": ask("/large-head")[0],
        "a body of 1 MiB": upload("/", 1 << 20),
        "a larger body": upload("/", (1 << 20) + 1),
        "a body within a raised limit": upload("/uploads/", 2 << 20),
    }


def differences(original, converted):
    """The gateway may add its own headers, but has to send those of the original with the same values."""
    cases = original.keys() | (converted.keys() - traffic.GATEWAY_HEADERS)
    return {
        case: (original.get(case), converted.get(case)) for case in cases if original.get(case) != converted.get(case)
    }
