"""Takes one side through one scenario."""

import asyncio
import collections
import contextlib
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

import figures
from crowds import Behaviour, Crowd
from figures import Figures, Status
from lab.checks import CheckError
from lab.holders import HolderWatch
from lab.machines import Machine
from lab.mix.results import ALL_STREAMS
from lab.network import VIP, addresses_of, on
from lab.process import spawn, stop
from lab.troubles import Trouble
from lab.waiting import WaitError, wait_for
from side import Side
from visitors import LOST_SESSION, Traffic
from website import Setup

ARP_SECONDS, STATUS_SECONDS = 0.05, 2
# A side has recovered after this time without a failed or slow request.
CALM_SECONDS = 2
# A node that returns needs this long to take the address back, which may disturb clients again.
FAILBACK_SECONDS = 5
LONGEST_RECOVERY_SECONDS = 12


@dataclass(frozen=True)
class Scenario:
    name: str
    family: str
    """The rows of one script with different servers share this name, and count as one scenario."""
    group: str
    script: Callable[["Day"], object]
    setup: Setup
    peers: tuple[str, ...]
    seconds: float
    patience: float
    """How long clients wait for a response, or for the next part of a stream."""
    is_heavy: bool
    """It needs the processors to itself."""


class Day:
    """A scenario's script gets this. What it causes is repaired after `seconds`, or when the script ends, if later."""

    def __init__(self, side: Side, seconds: float, patience: float) -> None:
        self.side, self.seconds = side, seconds
        self.website, self.machines = side.website, side.machines
        self.network, self.backends = side.website.network, side.website.backends
        self.traffic = Traffic(self.website.trusted.path, patience)
        self.troubles: list[Trouble] = []
        self.statuses: list[Status] = []
        self.promised_failovers: list[float] = []
        self.is_over = threading.Event()
        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()

    def holders(self) -> list[Machine]:
        """A machine without power or carrier may still have the address, but does not hold it."""
        having = [machine for machine in self.machines if VIP in addresses_of(machine.name)]
        return [machine for machine in having if "LOWER_UP" in on(machine.name, "ip link show eth0")]

    def holder(self) -> Machine:
        return wait_for("a holder", self.holders)[0]

    def standbys(self) -> list[Machine]:
        holder = self.holder()
        return [machine for machine in self.machines if machine is not holder]

    def cause(self, *troubles: Trouble) -> None:
        self.troubles += troubles

    def cause_for(self, seconds: float, *troubles: Trouble) -> None:
        self.cause(*troubles)
        time.sleep(seconds)
        self.repair(*troubles)

    def repair(self, *troubles: Trouble) -> None:
        if idle := [trouble.name for trouble in troubles if not trouble.has_effect()]:
            raise CheckError(f"the trouble had no effect: {', '.join(idle)}")
        for trouble in reversed(troubles):
            self.troubles.remove(trouble)
            trouble.repair()

    def expect_failover(self) -> None:
        """Call this just before the holder fails, to hold `status` to its promise."""
        if (status := self.side.status()) and status.promises_failover:
            self.promised_failovers.append(time.monotonic())

    def crowd(self, behaviour: Behaviour) -> Trouble:
        crowd = Crowd(self.traffic)
        running = asyncio.run_coroutine_threadsafe(behaviour(crowd), self.loop)
        # A crowd that cannot be cancelled has ended, perhaps with an error.
        return Trouble("crowd", lambda: running.cancel() or running.result(), lambda: crowd.arrived)

    def load(self, *command: str) -> Trouble:
        """Runs a load generator, whose own requests do not count."""
        process = spawn(command, self.website.folder / "load.log")
        wait_for(f"connections of {command[0]}", lambda: f"pid={process.pid}," in on(None, "ss -Htnp"))
        return Trouble(command[0], lambda: stop(process), lambda: not process.poll())

    def live(self, script: Callable[["Day"], object]) -> Figures:
        traffic = self.traffic
        visiting = asyncio.run_coroutine_threadsafe(traffic.run(), self.loop)
        if self.website.mix:
            self.website.mix.start()
        watch = HolderWatch(self.network, [VIP], ARP_SECONDS)
        wait_for("service before the trouble", traffic.is_served)

        traffic.began = time.monotonic()
        asking = ThreadPoolExecutor(1).submit(self.ask_status)
        try:
            script(self)
            time.sleep(max(traffic.began + self.seconds - time.monotonic(), 0))
            has_absentees = len(self.side.in_service) < len(self.machines)
            self.repair(*self.troubles)
            repaired = time.monotonic()
            has_recovered = self.wait_for_recovery(repaired + (FAILBACK_SECONDS - CALM_SECONDS) * has_absentees)
        finally:
            self.is_over.set()
            # Some troubles, such as a control group, would outlast the namespaces.
            for trouble in self.troubles:
                trouble.repair()
        traffic.ended = time.monotonic()
        visiting.result()
        asking.result()
        return self.sum_up(watch, repaired, has_recovered=has_recovered)

    def wait_for_recovery(self, since: float) -> bool:
        with contextlib.suppress(WaitError):
            return wait_for("the recovery", lambda: self.traffic.is_calm(since, CALM_SECONDS), LONGEST_RECOVERY_SECONDS)
        return False

    def ask_status(self) -> None:
        # A status is judged by the visitors, who would refute a true report of an outage that spares them.
        if self.website.databases or self.website.setup.second_address:
            return
        while not self.is_over.wait(STATUS_SECONDS):
            if status := self.side.status():
                self.statuses.append(status)

    def sum_up(self, watch: HolderWatch, repaired: float, *, has_recovered: bool) -> Figures:
        traffic = self.traffic
        visits = [request for request in traffic.requests if request.ended >= traffic.began]
        requests = visits + traffic.crowd_requests
        errors = collections.Counter(request.error for request in requests if request.error)
        mix_failures = self.website.mix.finish().failures if self.website.mix else []
        mix_cuts = [entry for entry in mix_failures if entry.kind in ALL_STREAMS]
        errors.update(f"{entry.kind} {entry.outcome}" for entry in mix_failures if entry not in mix_cuts)
        statuses = self.statuses
        if traffic.has_seen_maintenance():
            # The application's 503 is the right response of a proxy, and still an outage of the website.
            statuses = [replace(status, reports_outage=False) for status in statuses]
        return Figures(
            failed=errors.total() - errors[LOST_SESSION],
            cut=traffic.cut + len(mix_cuts) + errors[LOST_SESSION],
            gap=figures.longest_gap(visits, traffic.began, traffic.ended),
            recovery=figures.disturbed_after(visits, repaired),
            two_holders=len(watch.problems) * ARP_SECONDS,
            has_recovered=has_recovered,
            untruths=figures.untruths(statuses, visits, self.promised_failovers) if statuses else None,
            requests=len(requests),
            slow=sum(not request.error and not request.is_prompt for request in visits),
            last_disturbed=figures.disturbed_after(visits, traffic.began),
            client_lag=traffic.lag,
            moves=watch.moves,
            restarts=self.side.restarts,
            slowest_status=max((status.answered - status.asked for status in self.statuses), default=0),
            errors=dict(errors),
            problems=sorted({problem for status in self.statuses for problem in status.problems}),
        )
