"""Waits for conditions."""

import contextlib
import time
from collections.abc import Callable
from typing import TypeVar

from lab.checks import CheckError

TIMEOUT = 60
Value = TypeVar("Value")


class WaitError(CheckError):
    """A condition has not become true in time."""


def wait_for(
    what: str,
    poll: Callable[[], Value | None],
    timeout: float = TIMEOUT,
    *,
    interval: float = 0.05,
    ignoring: tuple[type[Exception], ...] = (),
) -> Value:
    """Returns the first true value of `poll`. An exception in `ignoring` counts as false."""
    remaining, before = timeout, time.monotonic()
    while True:
        with contextlib.suppress(*ignoring):
            if value := poll():
                return value
        now = time.monotonic()
        # A long run may be suspended for a while, and one such pause must not use up the timeout.
        remaining -= min(now - before, timeout / 2)
        before = now
        if remaining <= 0:
            raise WaitError(f"timed out after {timeout:.0f} s: {what}")
        time.sleep(interval)
