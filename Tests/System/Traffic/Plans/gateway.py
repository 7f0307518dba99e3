"""Three nodes with a free and a paid plan, whose wall clocks can be stepped, and an account of what they admit."""

import contextlib
import json
import time
from datetime import UTC, datetime
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path

from lab.checks import CheckError, check
from lab.cluster import Cluster
from lab.ports import free_ports
from lab.troubles.clocks import WallClock
from lab.waiting import TIMEOUT, WaitError, wait_for

QUOTAS = {"free": 100, "paid": 120}
PLANS = {"acme": "paid", "bob": "free", "carol": "free"}
START = datetime(2031, 3, 15, 12, tzinfo=UTC)
RESETS_AT = "2031-04-01T00:00:00.000Z"


def entry(consumer: str, used: int) -> dict[str, object]:
    plan = PLANS[consumer]
    return {"consumer": consumer, "limit": plan, "used": used, "requests": QUOTAS[plan], "resetsAt": RESETS_AT}


class Gateway(Cluster):
    def __init__(self, binary: str, folder: Path) -> None:
        super().__init__(binary, folder)
        # These are the requests of each consumer that the nodes must have counted.
        self.used = dict.fromkeys(PLANS, 0)
        self.port, *self.ports = free_ports(4)
        self.configure([{"web": f"127.0.0.1:{port}"} for port in self.ports], timing="cautious", workers=1)
        self.write("gateway.json5", self.gateway_file())
        self.shift = int(START.timestamp() - time.time())
        self.clocks = {node: WallClock(folder / f"clock{node}", self.shift) for node in self.nodes}

    def gateway_file(self) -> dict[str, object]:
        monthly = {"resets": "monthly", "by": "consumer"}
        return {
            "listeners": [{"name": "web", "port": self.port}],
            "rateLimits": [
                {"name": "free", "requests": QUOTAS["free"], "exceptConsumers": ["group:paid"], **monthly},
                {"name": "paid", "requests": QUOTAS["paid"], "consumers": ["group:paid"], **monthly},
            ],
            "routes": [{"path": "/", "auth": ["key"], "rateLimits": list(QUOTAS), "respond": {"status": 200}}],
        }

    def launcher(self, node: int) -> list[str]:
        return ["env", *(f"{name}={value}" for name, value in self.clocks[node].environment.items())]

    def set_clock(self, node: int, hours_ahead: int) -> None:
        self.clocks[node].set(self.shift + hours_ahead * 3600)

    def add_consumers(self) -> None:
        consumers = [{"name": name, "groups": [plan], "keys": [f"the-key-of-{name}"]} for name, plan in PLANS.items()]
        body = json.dumps({"consumers": consumers})

        def is_stored() -> bool:
            with contextlib.closing(HTTPConnection(self.admin(1), timeout=TIMEOUT)) as connection:
                connection.request("POST", "/v1/consumers", body, {"Content-Type": "application/json"})
                return connection.getresponse().status == HTTPStatus.OK

        wait_for("stored consumers", is_stored)

    def admits(self, node: int, consumer: str) -> bool:
        """Sends one request. A node that has just started may not listen or know the key yet, which counts nothing."""

        def attempt() -> int | None:
            with contextlib.closing(HTTPConnection("127.0.0.1", self.ports[node - 1], timeout=TIMEOUT)) as connection:
                connection.request("GET", "/", headers={"apikey": f"the-key-of-{consumer}"})
                status = connection.getresponse().status
            return None if status == HTTPStatus.UNAUTHORIZED else status

        status = wait_for(f"a response of gw{node}", attempt, ignoring=(ConnectionRefusedError,))
        if status not in (HTTPStatus.OK, HTTPStatus.TOO_MANY_REQUESTS):
            raise CheckError(f"gw{node} responds to {consumer} with {status}")
        self.used[consumer] += status == HTTPStatus.OK
        return status == HTTPStatus.OK

    def send(self, *consumers: str, rounds: int = 2) -> None:
        """Sends requests to every running node, all of which must be admitted."""
        for node in list(self.processes) * rounds:
            for consumer in consumers:
                if not self.admits(node, consumer):
                    raise CheckError(f"gw{node} refuses {consumer} after {self.used[consumer]} requests")

    def exhaust(self, consumer: str) -> int:
        """Sends requests until all nodes refuse them and none has a share left. Returns the number admitted."""
        before, quota = self.used[consumer], QUOTAS[PLANS[consumer]]

        def is_exhausted() -> bool:
            while self.used[consumer] <= quota and sum(self.admits(node, consumer) for node in self.processes):
                pass
            return self.used[consumer] >= quota

        wait_for(f"{consumer} gets the whole quota", is_exhausted)
        return self.used[consumer] - before

    def shown(self, node: int) -> dict[str, int]:
        quotas = json.loads(self.get(node, "/v1/quotas"))["quotas"]
        return dict.fromkeys(PLANS, 0) | {quota["consumer"]: quota["used"] for quota in quotas}

    def wait_for_counts(self, when: str) -> None:
        """Waits until every running node shows what was admitted."""
        try:
            wait_for(when, lambda: all(self.shown(node) == self.used for node in self.processes), ignoring=(OSError,))
        except WaitError as error:
            error.add_note(f"admitted: {self.used}\nshown: { {node: self.shown(node) for node in self.processes} }")
            raise
        check(f"{when}, {len(self.processes)} nodes show what was admitted: {self.used}", holds=True)

    def check_reports(self, consumer: str) -> None:
        """Compares the API and the command of every node with the account."""

        def output(node: int, *arguments: str) -> str:
            """The command fails while the leader changes, as it may on a slow machine."""
            return wait_for("limits", lambda: self.execute("limits", *arguments, via=[node]).stdout)

        def rows(text: str) -> list[list[str]]:
            return [line.split() for line in text.splitlines()[1:]]

        own = [entry(consumer, self.used[consumer])]
        names = sorted(filter(self.used.get, PLANS), key=lambda name: (-self.used[name] / QUOTAS[PLANS[name]], name))
        fullest = [entry(name, self.used[name]) for name in names]
        own_rows, fullest_rows = ([list(map(str, item.values())) for item in items] for items in (own, fullest))
        for node in self.processes:
            for shown, expected in [
                (json.loads(self.get(node, "/v1/quotas?stale"))["quotas"], fullest),
                (json.loads(output(node, consumer, "--format", "json"))["quotas"], own),
                (rows(output(node, consumer)), own_rows),
                (rows(output(node, "--quotas")), fullest_rows),
            ]:
                if shown != expected:
                    raise CheckError(f"gw{node} shows {shown} instead of {expected}")
