"""A client reads no response of a former holder, once another node has taken over the connection."""

import argparse
import contextlib
import select
import socket
import struct
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import testbed
from lab.checks import CheckError, check
from lab.network import add_machine, enter_namespaces, inside, on, plug_in
from lab.process import ending_descendants
from lab.troubles import links
from lab.waiting import wait_for
from link import EVERY_PROTOCOL, HEADER_BYTES, PACKET_VNET_HDR, SOL_PACKET

VISITOR = "visitor"
VISITOR_MAC = "02:00:00:78:02:01"
VISITOR_ADDRESSES = dict(zip(testbed.ADDRESSES, ["10.78.0.240", "fd78::240"], strict=True))
STALE = b"from the former holder. "
# The kernel must neither give up on a neighbour while the test runs, nor be slow to ask again.
PATIENT_RESOLUTION = [
    f"net.{family}.neigh.eth0.{setting}"
    for family in ("ipv4", "ipv6")
    for setting in ("mcast_solicit=10000", "retrans_time_ms=100")
]


class Backend(BaseHTTPRequestHandler):
    """The first response for /report is longer than later ones. /stream never ends."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        is_stale = self.path == "/report" and self.path not in self.server.seen
        self.server.seen.add(self.path)
        if self.path == "/report" and not is_stale:
            self.server.is_repeated.set()
            self.server.may_respond.wait(testbed.LIMIT_SECONDS)
        body = STALE * 20 if is_stale else b"fresh"
        length = len(body) + (self.path == "/stream")
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (length, body))

    def log_message(self, *_):
        pass


def fetch(address, path):
    """Returns the visitor's connection after a response."""
    connection = inside(VISITOR, lambda: socket.create_connection((address, testbed.PORT), testbed.LIMIT_SECONDS))
    send_request(connection, path)
    receive_response(connection)
    return connection


def send_request(connection, path, *, closes=False):
    option = "close" if closes else "keep-alive"
    connection.sendall(f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: {option}\r\n\r\n".encode())


def receive_response(connection):
    received = b""
    while not received.endswith(b"fresh"):
        if not (data := connection.recv(4096)):
            raise CheckError(f"the connection closed after {received!r}")
        received += data


def send_queue(machine, connection):
    """Returns how many bytes the machine has queued for the visitor's connection, or None if it has no such socket."""
    words = on(machine, f"ss -Htn dport = :{connection.getsockname()[1]}").split()
    return int(words[2]) if words else None


def unresolvable(machine):
    """Makes the machine forget the visitor's MAC address, and keeps it from learning it again."""
    on(machine, f"sysctl -qw {' '.join(PATIENT_RESOLUTION)}")
    rules = [f"ether saddr {VISITOR_MAC} {match} counter drop" for match in ("ether type arp", "ip6 nexthdr icmpv6")]
    trouble = links.filtered("unresolvable", machine, "netdev", "ingress device eth0", *rules)
    for address in VISITOR_ADDRESSES.values():
        on(machine, f"ip neighbour flush to {address}")
    return trouble


def start_connecting(machine, listener):
    """Stands for any other connection of the machine that waits for the same neighbour."""
    connection = inside(machine, lambda: socket.socket(listener.family))
    connection.setblocking(False)  # noqa: FBT003
    connection.connect_ex(listener.getsockname())
    return connection


def captured(packets):
    frames = []
    with contextlib.suppress(BlockingIOError):
        while True:
            frames.append(packets.recv(1 << 16, socket.MSG_DONTWAIT))
    return frames


def check_takeover(cluster, options):
    address = testbed.ADDRESSES[options.ipv6]
    former = cluster.holders()[address]
    machine, others = f"gw{former}", [n for n in cluster.nodes if n != former]
    family = socket.AF_INET6 if options.ipv6 else socket.AF_INET
    listener = inside(VISITOR, lambda: socket.create_server((VISITOR_ADDRESSES[address], 0), family=family))
    packets = inside(VISITOR, lambda: socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
    packets.bind(("eth0", EVERY_PROTOCOL))
    # The stream stays with the former holder. The idle connection gives the next holder a record to share.
    with listener, packets, fetch(address, "/stream"), fetch(address, "/"), fetch(address, "/") as connection:
        cluster.wait_until("the records are shared", lambda: all(cluster.known(n) >= 2 for n in others))
        resolution = unresolvable(machine)
        bystander = start_connecting(machine, listener)
        send_request(connection, "/report", closes=options.close)
        cluster.wait_until("the response is queued", lambda: send_queue(machine, connection))

        partition = links.partition(machine)
        cluster.wait_until("another holder", lambda: (cluster.holders() or {}).get(address) in others)
        # The request is repeated or reset, depending on when the visitor retransmits it.
        with contextlib.suppress(ConnectionResetError):
            receive_response(connection)
        if options.kill:
            cluster.kill(former)
            cluster.start(former)
        partition.repair()
        cluster.wait_until("the former holder drops its copy", lambda: not send_queue(machine, connection))
        cluster.order(former, "leader", "transfer", "--to", machine)
        cluster.wait_until("the address returns", lambda: (cluster.holders() or {}).get(address) == former)

        resolution.repair()
        fetch(address, "/").close()
        check("no stale segment is sent", holds=not any(STALE in frame for frame in captured(packets)))
        with bystander:
            is_done = select.select([], [bystander], [], testbed.LIMIT_SECONDS)[1]
            error = bystander.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
        check("another program's connect succeeds", holds=bool(is_done) and not error)


def check_delayed_response(cluster, backend, options):
    """The test holds the former holder's frames back, and delivers them just before the second response."""
    address = testbed.ADDRESSES[options.ipv6]
    former = cluster.holders()[address]
    others = [n for n in cluster.nodes if n != former]
    macs = {node: mac for mac, node in cluster.network.hardware.items()}
    backend.may_respond.clear()
    port = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    port.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    visitor = inside(VISITOR, lambda: socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
    visitor.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    with port, visitor, fetch(address, "/"), fetch(address, "/") as connection:
        cluster.wait_until("the records are shared", lambda: all(cluster.known(n) >= 2 for n in others))
        port.bind((f"to-{VISITOR}", EVERY_PROTOCOL))
        visitor.bind(("eth0", 0))
        rule = f"ether saddr {macs[former].hex(':')} meta l4proto tcp counter drop"
        delay = links.filtered("delay", VISITOR, "netdev", "ingress device eth0", rule)
        send_request(connection, "/report")
        request, response = (next_frame(port, text) for text in (b"GET /report", STALE))

        # The kernel's own retransmissions back off, and may miss the time for which the next holder waits.
        def retransmit():
            for node in others:
                visitor.send(request[:HEADER_BYTES] + macs[node] + request[HEADER_BYTES + len(macs[node]) :])
            return backend.is_repeated.wait(0.01)

        cluster.network.cable(former, "down")
        # The next holder filters its kernel's resets before it probes. If it is busy, its claim comes before both.
        ports = struct.pack("!HH", testbed.PORT, connection.getsockname()[1])
        while macs[former] in next_frame(port, ports):
            pass
        wait_for("the repeated request", retransmit, interval=0)
        delay.repair()
        port.send(response)
        backend.may_respond.set()
        received = connection.recv(4096)
        check("the client reads only the second response", holds=received.endswith(b"fresh") and STALE not in received)
        send_request(connection, "/")
        receive_response(connection)


def next_frame(packets, text):
    packets.settimeout(testbed.LIMIT_SECONDS)
    return next(frame for frame in iter(lambda: packets.recv(1 << 16), b"") if text in frame)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--ipv6", action="store_true")
    parser.add_argument("--no-forwarding", action="store_true")
    parser.add_argument("--close", action="store_true", help="leave the response in a socket that no process has")
    parser.add_argument("--kill", action="store_true", help="restart the former holder's gateway before it returns")
    parser.add_argument("--delayed", action="store_true", help="let the network deliver the response late")
    options = parser.parse_args()
    enter_namespaces(or_skip="stale segments")
    network = testbed.DualStackNetwork(3)
    add_machine(VISITOR)
    addresses = (f"{address}/{64 if ':' in address else 24}" for address in VISITOR_ADDRESSES.values())
    plug_in(VISITOR, *addresses, options=f"address {VISITOR_MAC}")
    backend = ThreadingHTTPServer(testbed.BACKEND, Backend)
    backend.seen, backend.is_repeated, backend.may_respond = set(), threading.Event(), threading.Event()
    backend.may_respond.set()
    threading.Thread(target=backend.serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as folder, ending_descendants():
        gateway = testbed.gateway_file() | {"pauseTolerance": "10s"}
        binary = str(options.binary.resolve())
        cluster = testbed.Nodes(network, folder, binary, gateway, forwardConnections=not options.no_forwarding)
        cluster.wait_until_well()
        if options.delayed:
            check_delayed_response(cluster, backend, options)
        else:
            check_takeover(cluster, options)


if __name__ == "__main__":
    main()
