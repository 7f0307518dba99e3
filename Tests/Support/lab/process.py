"""Starts and stops programs."""

import collections
import contextlib
import ctypes
import os
import signal
import subprocess
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from pathlib import Path

from lab.checks import CheckError
from lab.ports import accepts
from lab.waiting import TIMEOUT, WaitError, wait_for

PR_SET_CHILD_SUBREAPER = 36
# The signals that the test has sent to each process, by which `lab.exits` knows the exits that it has ordered.
ordered_signals: dict[int, set[int]] = collections.defaultdict(set)
# `ending_descendants` calls these before it kills anything.
final_checks: list[Callable[[], None]] = []


class Child(subprocess.Popen[bytes]):
    def send_signal(self, sig: int) -> None:
        """`terminate` and `kill` call this too."""
        if self.poll() is None:
            send_signal(signal.Signals(sig), [self.pid])


def run(*command: str | Path, text: str | None = None, check: bool = True) -> subprocess.CompletedProcess[str]:
    """Runs a program to its end, with `text` as its input."""
    result = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    if check and result.returncode != 0:
        words = " ".join(map(str, command))
        raise CheckError(f"`{words}` exits with {result.returncode}: {result.stdout}{result.stderr}")
    return result


def spawn(command: Sequence[str], log: Path, environment: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
    """Starts a program in the folder of `log`, and appends its output to that file."""
    with log.open("ab") as output:
        return Child(command, cwd=log.parent, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)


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
        with contextlib.suppress(WaitError):
            wait_for(command[0], lambda: process.poll() is not None or accepts(port))
        if not accepts(port):
            raise CheckError(f"{command[0]} does not serve:\n{output.read_text()}")
        yield output
    finally:
        # PHP's server leaves its workers behind, so the signal goes to the whole process group.
        send_signal(signal.SIGTERM, [-process.pid])
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(TIMEOUT)
        send_signal(signal.SIGKILL, [-process.pid])
        process.wait()


def send_signal(number: signal.Signals, pids: Iterable[int]) -> None:
    """Ignores processes that have ended."""
    for pid in pids:
        expect_signal(number, pid)
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def expect_signal(number: signal.Signals, pid: int) -> None:
    """Announces a signal that a process will get. It does not excuse an exit that has already happened."""
    if exit_status(pid) is None:
        ordered_signals[pid].add(number)


def exit_status(pid: int) -> int | None:
    """Returns the status of a child that has ended, in the form of `Popen.returncode`, and does not reap it."""
    with contextlib.suppress(ChildProcessError):
        if pid > 0 and (ended := os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)):
            return ended.si_status if ended.si_code == os.CLD_EXITED else -ended.si_status
    return None


def wait_for_exit(pid: int) -> None:
    """Waits for a child, and leaves its status for `exit_status`."""
    with contextlib.suppress(ChildProcessError):
        os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)


def adopt_orphans() -> None:
    """Descendants that lose their parents become children of this process."""
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)) != 0:
        raise OSError(ctypes.get_errno(), "orphans cannot be adopted")


@contextlib.contextmanager
def ending_descendants() -> Iterator[None]:
    """Kills and reaps all descendants of this process on exit.

    A node that was upgraded and the helpers of a browser outlive their parents, and write into the test's folder.
    """
    adopt_orphans()
    try:
        yield
    finally:
        try:
            while final_checks:
                final_checks.pop()()
        finally:
            kill_descendants()


def kill_descendants() -> None:
    # This process adopts the children of each killed process, so the next round finds them.
    while pids := children():
        send_signal(signal.SIGKILL, pids)
        for pid in pids:
            # A thread of asyncio may wait for it too.
            with contextlib.suppress(ChildProcessError):
                os.waitpid(pid, 0)


def children() -> list[int]:
    found = []
    for name in filter(str.isdigit, (path.name for path in Path("/proc").iterdir())):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            _, parent, *_ = Path("/proc", name, "stat").read_bytes().rpartition(b")")[2].split()
            if int(parent) == os.getpid():
                found.append(int(name))
    return found
