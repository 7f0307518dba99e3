"""Programs that the test starts, and what it waits for."""

import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

SECONDS = 120
Value = TypeVar("Value")


class Failed(Exception):  # noqa: N818 - reads as what it says
    pass


def wait(what: str, look: Callable[[], Value | None], seconds: float = SECONDS) -> Value:
    """Looks until there is something, which is then given back."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if (found := look()) is not None and found is not False:
            return found
        time.sleep(0.05)
    raise Failed(f"waited in vain: {what}")


class Program:
    """One that runs until `end` or `kill`, with its output in a file."""

    def __init__(self, command: Sequence[str], output: Path, environment: Mapping[str, str] | None = None) -> None:
        self.output = output
        with output.open("ab") as log:
            self.process = subprocess.Popen(command, env=environment, stdout=log, stderr=log)

    def end(self) -> None:
        if self.process.poll() is None:
            self.process.terminate()
        try:
            self.process.wait(SECONDS)
        except subprocess.TimeoutExpired:
            self.kill()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
