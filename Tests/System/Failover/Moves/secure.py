"""What `--tls` adds to a run: the clients of secure_clients.py, the capture, and the rules for both.

A planned move or an upgrade fails no request, and keeps every connection except those with HTTP/2. If a gateway is
killed or its machine falls silent, no connection continues, and each client learns of that soon.
"""

import asyncio
import collections
import itertools
import logging
import random

from capture import Capture
from events import Event
from lab.certificates import make_certificate
from load import Temper
from secure_clients import ECHO_BACKENDS, HTTPS_PORT, TCP_PORTS, HTTP2Client, HTTPSClient, StreamClient, echo

# The other nodes know a connection of this age.
KNOWN_SECONDS = 0.2
# A client whose connection was younger gives up this long after another machine has the address.
GIVE_UP_SECONDS = 2
# What lost packets may add: a neighbour lookup is repeated after 1 s, and a probe after 0.6 s, 0.6 s, 1.2 s and 2.4 s.
RETRY_SECONDS = 6
# The default `pauseTolerance`, for which the next holder waits for a silent machine.
TOLERANCE_SECONDS = 3

# All these requests take less than the 0.5 s for which a move holds new connections back.
RESTING = Temper("resting", None, sizes=(1, 200, 4000))
HTTPS_TEMPERS = [
    RESTING,
    RESTING,
    Temper("dozing", (0.2, 0.9)),
    Temper("busy", (0, 0.15), milliseconds=(0, 40)),
    Temper("pipelining", (0, 0.3), at_once=(2, 4)),
    Temper("halting", (0, 0.2), sizes=(0, 20, 200), halt=(0, 0.05)),
    Temper("bulky", (0.1, 0.5), sizes=(8_000, 20_000)),
]
HTTP2_TEMPERS = [RESTING, Temper("dozing", (0.2, 0.9)), Temper("busy", (0, 0.15), at_once=(1, 3), milliseconds=(0, 40))]
STREAM_TEMPERS = [
    RESTING,
    Temper("chatty", (0, 0.08), sizes=(1, 100, 1000)),
    Temper("bulk", (0.05, 0.3), sizes=(20_000, 60_000)),
]
STALLING = Temper("stalling", (0, 0.1), sizes=(700_000,), halt=(2, 4))


def listener_tls(directory):
    return {"certificates": [make_certificate(directory, "moves", "DNS:moves").files]}


def configuration(tls):
    """The listeners, routes and upstreams that the gateway file needs."""
    return {
        "listeners": [
            {"name": "https", "port": HTTPS_PORT, "tls": tls},
            *({"name": f"tls{f}", "port": port, "tls": tls, "forwardTo": f"echo{f}"} for f, port in TCP_PORTS.items()),
        ],
        "routes": [{"path": f"/echo{family}", "upstream": f"echo{family}"} for family in ECHO_BACKENDS],
        "upstreams": [
            {
                "name": f"echo{family}",
                "backends": [f"[{host}]:{port}" if family == 6 else f"{host}:{port}"],
                "sourceAddress": "virtual",
                "closeConnectionsAfter": "never",
            }
            for family, (host, port) in ECHO_BACKENDS.items()
        ],
    }


class Secure:
    def __init__(self, load, seed, spaces, directory, loss_seconds):
        """Replaces the clients of `load`, except for the resting ones, which show what the other nodes know."""
        self.load, self.loss_seconds, self.tls = load, loss_seconds, listener_tls(directory)
        self.certificate = self.tls["certificates"][0]["certificate"]
        self.capture = Capture("near1", {HTTPS_PORT, *TCP_PORTS.values()}, set(load.silences))
        self.connections, self.failures, self.violations = [], [], []
        self.all, self.kept, self.waits = collections.Counter(), collections.Counter(), collections.defaultdict(list)
        self.young_count = 0
        dice, spaces, kinds = random.Random(f"{seed} tls"), itertools.cycle(spaces), itertools.cycle(["wss", "tcp"])
        load.clients = [client for client in load.clients if client.temper.pause is None]
        for address in load.silences:

            def arguments(temper, address=address):
                return self, temper, next(spaces), address, random.Random(dice.random())

            load.clients += [HTTPSClient(*arguments(temper)) for temper in HTTPS_TEMPERS]
            load.clients += [HTTP2Client(*arguments(temper)) for temper in HTTP2_TEMPERS]
            load.clients += [StreamClient(k, *arguments(t)) for k in ("wss", "tcp") for t in STREAM_TEMPERS]
            load.clients.append(StreamClient(next(kinds), *arguments(STALLING)))
        # A backend that closes a connection can fail a POST without any move.
        load.server.endings = 0
        load.companions.append(self.run)

    async def run(self):
        # After `start_tls`, asyncio warns of every EOF.
        logging.getLogger("asyncio").setLevel(logging.ERROR)
        for address in ECHO_BACKENDS.values():
            await asyncio.start_server(echo, *address)
        while True:
            self.connections = [connection for connection in self.connections if connection.is_open()]
            for connection in self.connections:
                since, until = self.load.silences[connection.client.address]
                is_young = since - KNOWN_SECONDS <= connection.opened_at < min(until, since + KNOWN_SECONDS)
                if is_young and self.load.clock.now > until + GIVE_UP_SECONDS:
                    self.young_count += 1
                    connection.close()
            await asyncio.sleep(0.02)

    def begin(self, addresses, is_lossy):
        """Call this right before an event hits the machine that has `addresses`."""
        self.is_lossy = is_lossy
        self.began_at, self.failures, self.refusals = self.load.clock.now, [], self.load.refusals.total()
        self.affected = [
            connection
            for connection in self.connections
            if connection.client.address in addresses
            and connection.opened_at < self.began_at - KNOWN_SECONDS
            and connection.is_open()
        ]

    def judge(self, event, said):
        """Call this once the cluster is well again."""
        found = []
        is_lost = event.silences_the_machine or event in (Event.KILL, Event.KILL_AND_START)
        limit = self.loss_seconds + TOLERANCE_SECONDS * event.silences_the_machine + RETRY_SECONDS * self.is_lossy
        for connection in self.affected:
            key, is_open = (event, connection.client.kind), connection.is_open()
            self.all[key] += 1
            self.kept[key] += is_open
            if is_open and is_lost:
                self.load.history.problems.append(f"a connection has outlived its gateway ({connection})")
            elif not is_open and not event.is_planned:
                self.waits[event, self.is_lossy].append(waited := connection.ended_at - self.began_at)
                if is_lost and waited > limit:
                    found.append(f"a client learned of the loss after {waited:.2f} s ({connection})")
            elif not is_open and connection.client.kind != "h2":
                found.append(f"a connection should have survived ({connection})")
        if event.is_planned:
            refused = self.load.refusals.total() - self.refusals
            found += self.failures + [f"{refused} requests were refused"] * (refused > 0)
        self.violations += [f"{said}: {violation}" for violation in found]
        self.load.history.problems += self.capture.report().problems

    def lines(self):
        kinds = ("https", "h2", "wss", "tcp")
        titles = "".join(f"{kind} kept".rjust(14) for kind in kinds)
        yield f"{'event':26}{titles}  loss known after (median, longest); with packet loss"
        for event in sorted({event for event, _ in self.all}, key=lambda event: event.value):
            counts = "".join(f"{self.kept[event, kind]} of {self.all[event, kind]}".rjust(14) for kind in kinds)
            waits = (sorted(self.waits[event, is_lossy]) for is_lossy in (False, True))
            times = (f"{each[len(each) // 2]:.2f} s, {each[-1]:.2f} s" if each else "-" for each in waits)
            yield f"{event.value:26}{counts}  {'; '.join(times)}"
        yield f"captured: {self.capture.report().counts}; too young when their machine fell silent: {self.young_count}"
        yield from self.violations
