"""Measures the part of a run in which all connections are open, so that their handshakes do not count."""

import re
import time
from collections.abc import Callable
from pathlib import Path

# A run is this much longer than its window.
EXTRA_SECONDS = 1
SECONDS_FOR_HANDSHAKES = 0.8


class Window:
    """Holds the processor time of a proxy, and the write calls of a load generator, between `start` and `end`."""

    def __init__(self, cpu_seconds: Callable[[], float], seconds: float) -> None:
        self._cpu_seconds, self._seconds = cpu_seconds, seconds
        self.start = self.end = self.used = 0.0
        self.writes = 0

    def watch(self, generator: int) -> None:
        """Blocks until the window ends. `generator` is the ID of a process that has just started."""
        time.sleep(SECONDS_FOR_HANDSHAKES)
        used, writes, self.start = self._sample(generator)
        time.sleep(self._seconds)
        self.used, self.writes, self.end = self._sample(generator)
        self.used -= used
        self.writes -= writes

    def _sample(self, generator: int) -> tuple[float, int, float]:
        used = self._cpu_seconds()
        counters = dict(re.findall(r"(\w+): (\d+)", Path(f"/proc/{generator}/io").read_text()))
        return used, int(counters["syscw"]), time.time()
