"""Starts and stops programs, and waits for conditions."""

import contextlib
import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import TypeVar

TIMEOUT = 60
Value = TypeVar("Value")


class CheckError(Exception):
    """The program under test does not behave as expected."""


def check(what: str, *, holds: bool) -> None:
    if not holds:
        raise CheckError(what)
    print(f"ok: {what}", flush=True)


def wait_for(what: str, poll: Callable[[], Value | None], timeout: float = TIMEOUT) -> Value:
    """Returns the first true value of `poll`."""
    deadline = time.monotonic() + timeout
    while not (value := poll()):
        if time.monotonic() > deadline:
            raise CheckError(f"timed out after {timeout:.0f} s waiting for {what}")
        time.sleep(0.05)
    return value


def spawn(command: Sequence[str], log: Path, environment: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
    """Starts a program in the folder of `log`, and appends its output to that file."""
    with log.open("ab") as output:
        return subprocess.Popen(
            command, cwd=log.parent, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )


def stop(*processes: subprocess.Popen[bytes]) -> None:
    """Sends SIGTERM and waits. A process that outlasts the timeout is killed, which is an error."""
    for process in processes:
        process.terminate()
    try:
        for process in processes:
            process.wait(TIMEOUT)
    finally:
        for process in processes:
            process.kill()
            process.wait()


@contextlib.contextmanager
def serving(
    command: Sequence[str], port: int, folder: Path, environment: Mapping[str, str] | None = None
) -> Iterator[Path]:
    """Starts a server, and yields the path of its output once it accepts connections on the port."""
    folder.mkdir(exist_ok=True)
    output = folder / "output"
    with output.open("wb") as log:
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=log, stderr=log, start_new_session=True)
    try:
        deadline = time.monotonic() + TIMEOUT
        while not accepts(port):
            if process.poll() is not None or time.monotonic() > deadline:
                raise RuntimeError(f"{command[0]} does not serve:\n{output.read_text()}")
            time.sleep(0.05)
        yield output
    finally:
        # PHP's server leaves its workers behind, so the signal goes to the whole process group.
        signal_group(process.pid, signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(TIMEOUT)
        signal_group(process.pid, signal.SIGKILL)
        process.wait()


def signal_group(group: int, how: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, how)


def accepts(port: int) -> bool:
    with contextlib.suppress(OSError):
        socket.create_connection(("127.0.0.1", port), 1).close()
        return True
    return False
