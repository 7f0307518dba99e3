"""Which failures of clients the manual allows. docs/cluster/surviving-connections.md and failover.md have the promises.

A test records a period for each event that it causes. A failure that no row of the table covers is a broken promise.
"""

import contextlib
import enum
import math
import re
import time
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass

from lab.mix.results import MIGRATING, QUICK, STREAMS, TIMEOUT_SECONDS, Entry, Kind, Outcome

# A client may learn of its loss only with its next message, or at the timeout of its slowest request.
NOTICE_SECONDS = TIMEOUT_SECONDS + 8
# The guard and the other nodes learn of a connection within 0.2 s, which a busy machine prolongs.
YOUNG_SECONDS = 1
# The default `moveTimeout` of a drain or stop.
MOVE_TIMEOUT_SECONDS = 10
PAUSE_TOLERANCE_SECONDS = 3


class Cause(enum.Enum):
    """A holder is any node with addresses or connections."""

    TOLERATED_FAULT = "a fault leaves a quorum, and neither silences a holder nor cuts it off from its backends"
    HOLDER_KILLED = "a holder's gateway is killed, until the next holder serves"
    HOLDER_SILENT = "a holder dies, hangs or is cut off, until the next holder serves"
    NO_QUORUM = "no gateway has a quorum or may hold without one, until the quorum returns"
    NO_BACKENDS = "a holder reaches no backend, until it does again"
    OWNER_FILTERED = "a previous holder's firewall drops forwarded packets, until it reports that"
    TWO_MOVES_IN_PAUSE = "the address changes hands twice in a short pause, until the cluster has settled"
    MOVE_WITHOUT_FORWARDING = "connections leave with the address, until the move is over"
    DRAIN_OR_STOP = "a holder is drained or stopped, until that is over"
    REMOVAL = "a member is removed, until it has stopped"


class Symptom(enum.Enum):
    RESET = enum.auto()
    CLOSE = enum.auto()
    # An error response, or a connection that cannot be opened.
    ERROR = enum.auto()
    TIMEOUT = enum.auto()


ALL_BUT_TIMEOUT = set(Symptom) - {Symptom.TIMEOUT}
# The journal has errors only as text, as has gRPC's library.
ERROR_TEXTS = {
    Symptom.RESET: re.compile("ConnectionResetError|reset by peer|Broken pipe"),
    Symptom.CLOSE: re.compile("IncompleteReadError|EOFError|Socket closed|^closed"),
}


@dataclass(frozen=True)
class Row:
    cause: Cause
    symptoms: Collection[Symptom]
    kinds: Collection[Kind] = tuple(Kind)
    max_age: float = math.inf
    """The age that the connection may have when the period begins."""
    after: float = 0
    """The seconds at the start of the period in which nothing may fail."""
    notice: float = NOTICE_SECONDS
    """The seconds after the period within which the client must have noticed."""


# TOLERATED_FAULT has no row, so nothing may fail. The same holds for planned moves, reloads and short pauses.
TABLE = [
    Row(Cause.HOLDER_KILLED, {Symptom.RESET}),
    # The kernel closes the sockets of a killed process. Only in plain TCP would that pass for the end of the stream.
    Row(Cause.HOLDER_KILLED, {Symptom.CLOSE}, set(Kind) - {Kind.TCP, Kind.VIRTUAL_TCP}),
    Row(Cause.HOLDER_KILLED, {Symptom.TIMEOUT}, max_age=YOUNG_SECONDS),
    Row(Cause.HOLDER_SILENT, {Symptom.RESET}),
    Row(Cause.HOLDER_SILENT, {Symptom.TIMEOUT}, max_age=YOUNG_SECONDS),
    Row(Cause.NO_QUORUM, ALL_BUT_TIMEOUT),
    Row(Cause.NO_QUORUM, {Symptom.TIMEOUT}),
    Row(Cause.NO_BACKENDS, ALL_BUT_TIMEOUT),
    Row(Cause.OWNER_FILTERED, {Symptom.RESET}),
    # A previous holder closes these after an idle second, which a request whose packets were dropped can cross.
    Row(Cause.OWNER_FILTERED, {Symptom.CLOSE}, {Kind.PROXY}),
    Row(Cause.HOLDER_SILENT, {Symptom.CLOSE}, {Kind.PROXY}),
    Row(Cause.TWO_MOVES_IN_PAUSE, {Symptom.RESET}, {Kind.IDLE_HTTP, Kind.VIRTUAL_TCP}, notice=3),
    Row(Cause.MOVE_WITHOUT_FORWARDING, ALL_BUT_TIMEOUT, set(Kind) - QUICK - MIGRATING),
    Row(Cause.DRAIN_OR_STOP, ALL_BUT_TIMEOUT, STREAMS, after=MOVE_TIMEOUT_SECONDS - 0.5, notice=1),
    Row(Cause.REMOVAL, ALL_BUT_TIMEOUT, STREAMS, notice=1),
    # A removed node can send nothing more, so the holder resets its last streams after `pauseTolerance`.
    Row(Cause.REMOVAL, {Symptom.RESET}, STREAMS, notice=PAUSE_TOLERANCE_SECONDS + 1),
]


def symptom_of(entry: Entry) -> Symptom | None:
    """A repeated POST and a wrong byte have none, so nothing excuses them."""
    if entry.outcome is Outcome.TIMED_OUT:
        return Symptom.TIMEOUT
    if entry.outcome in (Outcome.FAILED, Outcome.CUT, Outcome.LOST):
        return next((symptom for symptom, text in ERROR_TEXTS.items() if text.search(entry.reason)), Symptom.ERROR)
    return None


@dataclass
class Period:
    cause: Cause
    began: float
    ended: float = math.inf

    def end(self) -> None:
        self.ended = min(self.ended, time.monotonic())

    def excuses(self, entry: Entry) -> bool:
        return any(
            symptom_of(entry) in row.symptoms
            and entry.kind in row.kinds
            and self.began - row.max_age <= entry.connected_at <= self.ended
            and self.began + row.after <= entry.at <= self.ended + row.notice
            for row in TABLE
            if row.cause is self.cause
        )


class Excuses:
    def __init__(self) -> None:
        self.periods: list[Period] = []

    def begin(self, cause: Cause, at: float | None = None) -> Period:
        self.periods.append(Period(cause, time.monotonic() if at is None else at))
        return self.periods[-1]

    @contextlib.contextmanager
    def during(self, cause: Cause, at: float | None = None) -> Iterator[None]:
        period = self.begin(cause, at)
        yield
        period.end()

    def unexcused(self, failures: Iterable[Entry]) -> list[Entry]:
        return [entry for entry in failures if not any(period.excuses(entry) for period in self.periods)]
