"""What goes wrong with the machines of a `lab.network`. Each function begins a trouble, and returns it."""

import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass


@dataclass(frozen=True)
class Trouble:
    name: str
    repair: Callable[[], object]
    has_effect: Callable[[], bool]
    """Says whether the trouble has really hit something. It can only be asked before the repair."""


def any_of(troubles: Iterable[Trouble]) -> Trouble:
    """Combines troubles of which only one needs to have an effect, such as the one on the holder."""
    parts = list(troubles)

    def repair() -> None:
        for part in parts:
            part.repair()

    return Trouble(" or ".join(part.name for part in parts), repair, lambda: any(part.has_effect() for part in parts))


def repeated(name: str, action: Callable[[], object], interval: Callable[[], float]) -> Trouble:
    """Runs the action at once, and again after each interval. An action that raises an error has no effect."""
    has_run, is_over = threading.Event(), threading.Event()

    def repeat() -> None:
        while not is_over.is_set():
            action()
            has_run.set()
            is_over.wait(interval())

    def repair() -> None:
        is_over.set()
        thread.join()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    return Trouble(name, repair, lambda: has_run.is_set() and thread.is_alive())
