"""What the clients and the backend have seen. Both append it to one journal."""

import collections
import datetime as dt
import enum
import json
import time
from collections.abc import Iterable
from dataclasses import astuple, dataclass
from pathlib import Path


class Kind(enum.StrEnum):
    """All use TLS with the gateway, except for IDLE_HTTP, TCP and VIRTUAL_TCP."""

    NEW = "new-https"
    QUICK_HTTP1 = "quick-http1"
    QUICK_HTTP2 = "quick-http2"
    SLOW_HTTP1 = "slow-http1"
    SLOW_HTTP2 = "slow-http2"
    PROXY = "proxy-protocol"
    UPLOAD = "upload"
    DOWNLOAD = "download"
    EVENTS = "event-stream"
    GRPC = "grpc-stream"
    WEBSOCKET = "websocket"
    TCP = "tcp"
    IDLE_HTTP = "idle-http"
    IDLE_HTTPS = "idle-https"
    VIRTUAL_WEBSOCKET = "virtual-websocket"
    VIRTUAL_TCP = "virtual-tcp"


QUICK = {Kind.NEW, Kind.QUICK_HTTP1, Kind.QUICK_HTTP2}
# These last for up to 20 s, and cannot migrate.
STREAMS = {Kind.EVENTS, Kind.GRPC, Kind.WEBSOCKET, Kind.TCP}
ALL_STREAMS = STREAMS | {Kind.VIRTUAL_WEBSOCKET, Kind.VIRTUAL_TCP}
# These connections can migrate. Their clients never end them, so even an orderly close counts as a loss.
MIGRATING = {Kind.IDLE_HTTP, Kind.IDLE_HTTPS, Kind.VIRTUAL_WEBSOCKET, Kind.VIRTUAL_TCP}
# The number of clients of each kind that spends most of its time waiting.
IDLE_CLIENTS = 4
# Delays do not count at first, because all clients connect at once and keep their own process busy.
WARM_UP_SECONDS = 1
# A client gives up if a byte is this late. It allows for three retransmissions of a SYN.
TIMEOUT_SECONDS = 10


class Outcome(enum.StrEnum):
    COMPLETED = "completed"
    FAILED = "failed"
    CUT = "cut"
    # The client gave up, because it got neither a response nor an error.
    TIMED_OUT = "timed-out"
    # The connection ended between two requests.
    LOST = "lost"
    # The backend got a POST again.
    DUPLICATED = "duplicated"
    CORRUPTED = "corrupted"


@dataclass(frozen=True)
class Entry:
    kind: Kind
    outcome: Outcome
    at: float
    """The monotonic time of the outcome."""
    delay: float
    """The seconds by which the latest byte came later than was asked for."""
    reason: str
    connected_at: float
    """When the client began to open the connection."""

    def __str__(self) -> str:
        connected = f", connected at {time_of_day(self.connected_at)}" if self.connected_at else ""
        return f"{time_of_day(self.at)} {self.kind} {self.outcome}: {self.reason}{connected}"


def time_of_day(monotonic: float) -> str:
    """Formats a time as in the nodes' logs."""
    moment = dt.datetime.fromtimestamp(time.time() - time.monotonic() + monotonic, dt.UTC)
    return f"{moment:%H:%M:%S.%f}"[:-3]


class Journal:
    def __init__(self, path: Path) -> None:
        self.file = path.open("ab", buffering=0)

    def add(self, kind: Kind, outcome: Outcome, reason: str = "", delay: float = 0, connected_at: float = 0) -> None:
        entry = Entry(kind, outcome, time.monotonic(), delay, reason, connected_at)
        self.file.write(json.dumps(astuple(entry)).encode() + b"\n")


def parse_entry(line: bytes) -> Entry:
    kind, outcome, *rest = json.loads(line)
    return Entry(Kind(kind), Outcome(outcome), *rest)


class Result:
    def __init__(self, entries: Iterable[Entry]) -> None:
        self.entries = list(entries)
        self.failures = [entry for entry in self.entries if entry.outcome is not Outcome.COMPLETED]
        self.counts = collections.Counter((entry.kind, entry.outcome) for entry in self.entries)

    def total(self, outcome: Outcome) -> int:
        return sum(self.counts[kind, outcome] for kind in Kind)

    def longest_delay(self, *kinds: Kind) -> float:
        return max((entry.delay for entry in self.entries if not kinds or entry.kind in kinds), default=0)

    def figures(self) -> dict[str, dict[str, int]]:
        return {
            kind: {outcome.value: self.counts[kind, outcome] for outcome in Outcome}
            | {"longest delay ms": round(self.longest_delay(kind) * 1000)}
            for kind in Kind
        }

    def table(self) -> str:
        figures = self.figures()
        lines = [f"{'':18}{'  '.join(figures[Kind.NEW])}"]
        for kind, row in figures.items():
            lines.append(f"{kind:18}" + "  ".join(f"{count:{len(title)}}" for title, count in row.items()))
        return "\n".join(lines)
