"""While one client misbehaves, 50 others on the same HTTP/2 backend must lose no request."""

import argparse
import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from backends import SERVERS
from gateway import gateway
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.events import ConnectionTerminated, DataReceived, Event, ResponseReceived, StreamEnded, StreamReset
from lab.ports import free_ports
from lab.process import ending_descendants, serving

OTHERS = 50
TIMEOUT = 10
SECONDS = 2
Headers = Sequence[tuple[str, str]]


def message(content: bytes) -> bytes:
    """All requests are gRPC calls, which the other backends take for ordinary POSTs."""
    return b"\0" + len(content).to_bytes(4, "big") + content


class Client:
    """One HTTP/2 connection to the gateway."""

    def __init__(self, stack: contextlib.ExitStack, port: int) -> None:
        self.link = stack.enter_context(socket.create_connection(("127.0.0.1", port), TIMEOUT))
        self.link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.session = H2Connection(H2Configuration(header_encoding="latin-1"))
        self.session.initiate_connection()

    def start(self, method: str, headers: Headers = (), body: bytes | None = None) -> int:
        stream = self.session.get_next_available_stream_id()
        target = [(":method", "POST"), (":scheme", "http"), (":authority", "test"), (":path", f"/test.App/{method}")]
        self.session.send_headers(stream, [*target, ("te", "trailers"), ("content-type", "application/grpc"), *headers])
        if body is not None:
            self.session.send_data(stream, body, end_stream=True)
        self.flush()
        return stream

    def flush(self) -> None:
        self.link.sendall(self.session.data_to_send())

    def receive(self) -> list[Event]:
        if not (data := self.link.recv(65536)):
            raise ConnectionError("the gateway closed the connection")
        events = self.session.receive_data(data)
        self.flush()
        return events

    def echo(self, headers: Headers = ()) -> str:
        """Returns "ok" if the backend echoed a message, or else what happened."""
        sent, received, head = message(os.urandom(8)), b"", {}
        stream = self.start("Echo", headers, sent)
        while True:
            for event in self.receive():
                if isinstance(event, ConnectionTerminated):
                    return "GOAWAY"
                if getattr(event, "stream_id", None) != stream:
                    continue
                if isinstance(event, ResponseReceived):
                    head = dict(event.headers)
                elif isinstance(event, DataReceived):
                    received += event.data
                    self.session.acknowledge_received_data(event.flow_controlled_length, stream)
                elif isinstance(event, StreamEnded | StreamReset):
                    return "ok" if received == sent else f"{head.get(':status')} {head.get('grpc-message', '')}"


def send_oversized_headers(client: Client) -> None:
    for _ in range(3):
        client.echo([("x-large", "x" * 12_000)])
        client.echo([("x-large", "x" * 30_000)])
        client.echo([("cookie", f"c{index}=" + "x" * 3000) for index in range(8)])


def stall_uploads(client: Client) -> None:
    """Sends until no window opens any more, on streams with and without a length."""
    streams = [client.start("Stall", headers) for headers in ([], [], [("content-length", "500000000")])]
    part = message(bytes(16_000))
    client.link.settimeout(1)
    with contextlib.suppress(TimeoutError):
        while True:
            for stream in streams:
                while client.session.local_flow_control_window(stream) >= len(part):
                    client.session.send_data(stream, part)
            client.flush()
            client.receive()


def stop_reading(client: Client) -> None:
    for _ in range(50):
        client.start("Stream", body=message(b""))


def reset_streams(client: Client) -> None:
    """Stays just below the number of resets for which the gateway itself closes the connection."""
    for _ in range(36):
        streams = [client.start("Stall") for _ in range(50)]
        # A complete call shows that the streams before it have reached the backend.
        client.echo()
        for stream in streams:
            client.session.reset_stream(stream, 8)
        client.flush()


TROUBLES = (send_oversized_headers, stall_uploads, stop_reading, reset_streams)


def call_until(port: int, started: threading.Barrier, finished: threading.Event) -> Counter[str]:
    results: Counter[str] = Counter()
    with contextlib.ExitStack() as stack:
        client = Client(stack, port)
        started.wait()
        try:
            while not finished.is_set():
                results[client.echo()] += 1
        except OSError as error:
            results[str(error)] += 1
    return results


def results_during(trouble: Callable[[Client], None], port: int) -> Counter[str]:
    started, finished = threading.Barrier(OTHERS + 1, timeout=TIMEOUT), threading.Event()
    with contextlib.ExitStack() as stack, ThreadPoolExecutor(OTHERS) as pool:
        others = [pool.submit(call_until, port, started, finished) for _ in range(OTHERS)]
        try:
            started.wait()
            client = Client(stack, port)
            client.echo()
            trouble(client)
            # This is the duration of the load, during which nothing may fail. There is no event to wait for.
            time.sleep(SECONDS)
        finally:
            finished.set()
        return sum((other.result() for other in others), Counter())


@contextlib.contextmanager
def backends(folder: Path) -> Iterator[dict[str, int]]:
    ports = dict(zip(("go", "nginx", "grpcio"), free_ports(3), strict=True))
    go = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "CGO_ENABLED": "0"}
    subprocess.run(["go", "build", "-o", folder / "app", SERVERS / "go_app.go"], env=os.environ | go, check=True)
    settings = (SERVERS / "nginx-http2.conf").read_text()
    settings = settings.replace("@PORT@", str(ports["nginx"])).replace("@APP_PORT@", str(ports["go"]))
    (folder / "nginx.conf").write_text(settings)
    commands = {
        "go": [str(folder / "app")],
        "nginx": ["/usr/sbin/nginx", "-e", "stderr", "-p", str(folder), "-c", "nginx.conf"],
        "grpcio": ["/usr/bin/python3", str(SERVERS / "grpc_app.py")],
    }
    with contextlib.ExitStack() as stack:
        for name, port in ports.items():
            stack.enter_context(serving(commands[name], port, folder / name, os.environ | {"PORT": str(port)}))
        yield ports


def routes(name: str) -> list[dict[str, object]]:
    return [{"path": "/", "listeners": [name], "upstream": name}]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    binary = parser.parse_args().binary
    failures = 0
    with (
        tempfile.TemporaryDirectory() as folder,
        ending_descendants(),
        backends(Path(folder)) as upstreams,
        gateway(binary, upstreams, routes, Path(folder), protocol="http2") as listeners,
    ):
        for name, port in listeners.items():
            for trouble in TROUBLES:
                results = results_during(trouble, port)
                is_isolated = set(results) == {"ok"}
                failures += not is_isolated
                print(f"{'ok' if is_isolated else 'FAILED':8}{name:8}{trouble.__name__:24}{dict(results)}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
