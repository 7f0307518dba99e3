"""Decodes a gateway's spans with OpenTelemetry's own schema, and then takes the collector away: Tests/run traces."""

import http.client
import json
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from lab.checks import check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.waiting import TIMEOUT, wait_for
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

TRACE, CALLER = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


class Server(ThreadingHTTPServer):
    """Keeps the `traceparent` fields of each GET and the body of each POST."""

    def __init__(self, port, status=200):
        super().__init__(("127.0.0.1", port), Handler)
        self.status, self.parents, self.bodies = status, [], []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def spans(self):
        requests = [ExportTraceServiceRequest.FromString(body) for body in self.bodies]
        return [span for request in requests for span in request.resource_spans[0].scope_spans[0].spans]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.parents.append(self.headers.get_all("traceparent"))
        self.respond()

    def do_POST(self):
        self.server.bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
        self.respond()

    def respond(self):
        self.send_response(self.server.status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        """Keeps requests out of the output."""


def get(port, target, headers=None):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)
    try:
        connection.request("GET", target, headers=headers or {})
        return connection.getresponse().status
    except ConnectionError:
        return None
    finally:
        connection.close()


def attributes(owner):
    return {pair.key: getattr(pair.value, pair.value.WhichOneof("value")) for pair in owner.attributes}


def check_spans(port, collector, backends):
    fields = {"traceparent": f"00-{TRACE}-{CALLER}-01", "Authorization": "Bearer hunter2"}
    check("a request is retried at the second backend", holds=get(port, "/orders/1?token=hunter2", fields) == 200)
    server, *clients = wait_for("spans", lambda: [span for span in collector.spans() if span.trace_id.hex() == TRACE])
    check("the server span is a child of the caller's", holds=server.parent_span_id.hex() == CALLER)
    check("it is named by method and route", holds=(server.name, server.kind) == ("GET orders", Span.SPAN_KIND_SERVER))
    check("it has the status", holds=attributes(server)["http.response.status_code"] == 200)
    for span, backend in zip(clients, backends, strict=True):
        is_child = (span.parent_span_id, span.kind) == (server.span_id, Span.SPAN_KIND_CLIENT)
        is_inside = server.start_time_unix_nano <= span.start_time_unix_nano <= server.end_time_unix_nano
        check("an attempt is a client span inside it", holds=is_child and is_inside)
        check("the backend's parent is that span", holds=backend.parents == [[f"00-{TRACE}-{span.span_id.hex()}-01"]])
    codes = [span.status.code for span in clients]
    check("only the failed attempt is an error", holds=codes == [Status.STATUS_CODE_ERROR, Status.STATUS_CODE_UNSET])
    resource = ExportTraceServiceRequest.FromString(collector.bodies[0]).resource_spans[0].resource
    check("the resource names the node", holds=attributes(resource)["service.instance.id"] == "gw1")
    check("no span has a query or a credential", holds=b"hunter2" not in b"".join(collector.bodies))


def check_dead_collector(cluster, port, collector):
    def is_reported():
        return "cannot send spans" in json.dumps(cluster.status(1))

    collector.shutdown()
    collector.server_close()
    check("a dead collector costs no request", holds=all(get(port, "/ready") == 204 for _ in range(1000)))
    wait_for("a problem in the status", is_reported)
    revived = Server(collector.server_address[1])
    wait_for("the spans that waited", lambda: len(revived.spans()) >= 1000)
    wait_for("the end of the problem", lambda: not is_reported())
    print("ok: the status reports it, and the spans arrive once it is back")


def main():
    port, *ports = free_ports(4)
    collector, backends = Server(ports[0]), [Server(ports[1], status=503), Server(ports[2])]
    addresses = [f"127.0.0.1:{each}" for each in ports[1:]]
    gateway = {
        "listeners": [{"name": "web", "port": port}],
        "routes": [
            {"name": "orders", "path": "/orders", "upstream": "orders"},
            {"path": "/ready", "respond": {"status": 204}},
        ],
        "upstreams": [{"name": "orders", "backends": addresses, "retryPolicy": {"statuses": [503]}}],
        "tracing": {"otlp": f"http://127.0.0.1:{ports[0]}"},
    }
    with tempfile.TemporaryDirectory() as folder, Cluster(sys.argv[1], Path(folder)) as cluster:
        cluster.configure([{"web": f"127.0.0.1:{port}"}])
        cluster.write("gateway.json5", gateway)
        cluster.start(1)
        wait_for("the gateway", lambda: get(port, "/ready") == 204)
        check_spans(port, collector, backends)
        check_dead_collector(cluster, port, collector)


main()
