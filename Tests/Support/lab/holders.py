"""Checks on the network, throughout a run, that each address has at most one holder."""

import threading
import time
from collections.abc import Sequence

from lab.failover.observer import Observer
from lab.mix.results import time_of_day
from lab.network import Network

ASKING_SECONDS, MARKS = 0.005, 8


class HolderWatch:
    def __init__(self, network: Network, addresses: Sequence[str], interval: float = ASKING_SECONDS) -> None:
        self.interval = interval
        self.problems: list[str] = []
        self.allows_two = False
        self.moves = 0
        self.observers = {address: Observer(network, address, MARKS) for address in addresses}  # type: ignore[no-untyped-call]
        threading.Thread(target=self.ask, daemon=True).start()

    def ask(self) -> None:
        while True:
            for address, observer in self.observers.items():
                doubles, owner = observer.doubles, observer.owner
                observer.listen()  # type: ignore[no-untyped-call]
                if owner not in (None, observer.owner) and observer.doubles == doubles:
                    self.moves += 1
                if observer.doubles > doubles and not self.allows_two:
                    self.problems.append(f"at {time_of_day(time.monotonic())}, two machines answer for {address}")
                observer.ask_once_more()  # type: ignore[no-untyped-call]
            time.sleep(self.interval)
