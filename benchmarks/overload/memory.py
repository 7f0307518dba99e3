"""Measures a node's memory, and what another site's clients notice, under a load that does not fit its budget."""

import asyncio
import contextlib
import re
import resource
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import NamedTuple

from lab.certificates import make_certificate
from lab.network import on
from lab.troubles import storms
from lab.troubles.processes import status_field
from lab.waiting import WaitError, wait_for
from loads import STREAMS_PER_CONNECTION, Load
from testbed import BUSY_HOST, MACHINE, OTHER_HOST, Testbed, ordinary_request

MEGABYTE = 1_000_000
BUDGET = 256 * MEGABYTE
# An allocator keeps some of what is freed.
MOST_RETAINED = BUDGET // 4
LEAST_SERVED = 0.99
RETURN_SECONDS, SAMPLE_SECONDS = 15, 0.5
VISITS_PER_SECOND, VISITOR_PATIENCE_SECONDS = 20, 5
SPARE_DESCRIPTORS = 500
# All clients have one address, and connecting gets slow once half of its ports are taken.
MOST_CLIENTS = 25_000


class Sample(NamedTuple):
    resident: int
    kernel: int

    @property
    def total(self) -> int:
        return self.resident + self.kernel


@dataclass(frozen=True)
class Result:
    clients: int
    connections: int
    before: int
    peak: int
    kernel_at_peak: int
    after: int
    served: float

    def misses(self) -> list[str]:
        targets = {
            "the load did not arrive": self.connections >= self.clients // STREAMS_PER_CONNECTION,
            "over the budget": self.peak <= BUDGET,
            "the other site suffers": self.served >= LEAST_SERVED,
            "the memory does not return": self.after <= self.before + MOST_RETAINED,
        }
        return [miss for miss, holds in targets.items() if not holds]

    def __str__(self) -> str:
        return (
            f"{self.clients} clients, {self.connections} connections: {self.before // MEGABYTE} MB before, "
            f"{self.peak // MEGABYTE} at the peak ({self.kernel_at_peak // MEGABYTE} in sockets), "
            f"{self.after // MEGABYTE} after; the other site got {self.served:.1%}"
        )


def status_bytes(pid: int, name: str) -> int:
    return int(status_field(pid, name) or 0) * 1024


def take_sample(pid: int) -> Sample:
    # The kernel charges a socket for what it has received, reserved, and queued for sending.
    sockets = re.findall(r"skmem:\(r(\d+),\S*?,f(\d+),w(\d+)", on(MACHINE, "ss -Htnm"))
    return Sample(status_bytes(pid, "VmRSS"), sum(int(size) for sizes in sockets for size in sizes))


def accepted_connections() -> int:
    return int(on(MACHINE, "nstat --ignore --noupdate --zeros TcpPassiveOpens").split()[2])


async def visit(seconds: int) -> list[bool]:
    async def visitor(number: int) -> bool:
        await asyncio.sleep(number / VISITS_PER_SECOND)
        return await storms.succeeds(ordinary_request, VISITOR_PATIENCE_SECONDS)

    return await asyncio.gather(*map(visitor, range(seconds * VISITS_PER_SECOND)))


def measure(testbed: Testbed, load: Load, times: float, seconds: int) -> Result:
    descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)[0] - SPARE_DESCRIPTORS
    clients = min(int(times * BUDGET / load.client_bytes), descriptors, MOST_CLIENTS)
    certificate = make_certificate(testbed.folder, "cheap", f"DNS:{BUSY_HOST},DNS:{OTHER_HOST}")
    limits = {"memory": f"{BUDGET // MEGABYTE}MB"}
    with testbed.gwnode(certificate, workers=2, limits=limits) as pid:
        samples = [take_sample(pid)]
        before = samples[0].total
        with load.start(testbed, clients), ThreadPoolExecutor(1) as pool:
            visiting = pool.submit(lambda: asyncio.run(visit(seconds)))
            while not visiting.done():
                time.sleep(SAMPLE_SECONDS)
                samples.append(take_sample(pid))
        visits = visiting.result()
        # A short peak of the process may lie between two samples.
        samples.append(Sample(status_bytes(pid, "VmHWM"), 0))
        peak = max(samples, key=lambda sample: sample.total)
        with contextlib.suppress(WaitError):
            limit = before + MOST_RETAINED
            wait_for("the memory", lambda: take_sample(pid).total <= limit, RETURN_SECONDS, interval=SAMPLE_SECONDS)
        return Result(
            clients=clients,
            connections=accepted_connections() - sum(visits),
            before=before,
            peak=peak.total,
            kernel_at_peak=peak.kernel,
            after=take_sample(pid).total,
            served=sum(visits) / len(visits),
        )
