"""Turns what clients and `status` have seen into figures."""

import itertools
from collections.abc import Sequence
from dataclasses import dataclass, field

# A gap, or a wait for a response, counts from this length.
NOTICEABLE_SECONDS = 1
# `status` may lag behind by this much.
STATUS_LAG_SECONDS = 3
# A failover that has not served clients after this time has failed.
FAILOVER_SECONDS = 5


@dataclass(frozen=True)
class Request:
    began: float
    ended: float
    error: str = ""

    @property
    def is_prompt(self) -> bool:
        return not self.error and self.ended - self.began < NOTICEABLE_SECONDS


@dataclass(frozen=True)
class Status:
    asked: float
    answered: float
    has_responded: bool = True
    is_healthy: bool = False
    reports_outage: bool = False
    promises_failover: bool = False
    gives_up_live_nodes: bool = False
    problems: tuple[str, ...] = ()


@dataclass(frozen=True)
class Figures:
    """One side's result. Times are in seconds. The verdict compares the first six fields."""

    failed: int = 0
    cut: int = 0
    gap: float = 0
    recovery: float = 0
    two_holders: float = 0
    has_recovered: bool = True
    untruths: list[str] | None = None
    """What `status` got wrong, or None if the side has no such command."""
    requests: int = 0
    slow: int = 0
    last_disturbed: float = 0
    """When the last request that failed or had to wait was sent, counted from the trouble's start."""
    client_lag: float = 0
    """How far the visitors fell behind their schedule, for lack of processor time."""
    moves: int = 0
    restarts: int = 0
    slowest_status: float = 0
    errors: dict[str, int] = field(default_factory=dict)
    problems: list[str] = field(default_factory=list)


def longest_gap(requests: Sequence[Request], began: float, ended: float) -> float:
    """Returns the longest time in which no request succeeded."""
    successes = sorted(request.ended for request in requests if not request.error and began < request.ended < ended)
    return max(later - earlier for earlier, later in itertools.pairwise([began, *successes, ended]))


def disturbed_after(requests: Sequence[Request], moment: float) -> float:
    """Returns for how long after this moment new requests still failed or had to wait."""
    return max([0, *(request.began - moment for request in requests if not request.is_prompt)])


def sent_between(requests: Sequence[Request], first: float, last: float) -> list[Request]:
    return [request for request in requests if first <= request.began <= last]


def are_failing(requests: Sequence[Request]) -> bool:
    return sum(bool(request.error) for request in requests) > len(requests) / 3


def untruth(status: Status, requests: Sequence[Request]) -> str:
    """Judges a status only by what clients saw both before and after it was asked."""
    before = sent_between(requests, status.asked - STATUS_LAG_SECONDS, status.asked - STATUS_LAG_SECONDS + 1)
    after = sent_between(requests, status.answered, status.answered + 1)
    throughout = sent_between(requests, status.asked - STATUS_LAG_SECONDS, status.answered + 1)
    if not status.has_responded:
        return "no response"
    if status.gives_up_live_nodes:
        return "advised force-new-cluster"
    if status.is_healthy and all(map(are_failing, (before, after, throughout))):
        return "healthy in an outage"
    if status.reports_outage and before and after and all(request.is_prompt for request in throughout):
        return "outage while serving"
    return ""


def untruths(statuses: Sequence[Status], requests: Sequence[Request], promised_failovers: Sequence[float]) -> list[str]:
    found = {untruth(status, requests) for status in statuses} - {""}
    for moment in promised_failovers:
        following = sent_between(requests, moment + NOTICEABLE_SECONDS, moment + FAILOVER_SECONDS)
        if following and not any(request.is_prompt for request in following):
            found.add("promised a failover")
    return sorted(found)
