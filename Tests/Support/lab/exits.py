"""Notices when a gateway or guard ends although the test has not ordered it.

A test orders an exit by sending a fatal signal through `lab.process`, or announces it with `expect_signal`. An
upgrade orders the clean exit of the old process, and a gateway's end that of its guard.
"""

import re
import signal
import subprocess
import threading
from dataclasses import dataclass
from pathlib import Path

from lab.checks import CheckError
from lab.process import adopt_orphans, exit_status, ordered_signals

TAIL_LINES = 30
REMOVED_STATUS = 4
FATAL_TO_GUARD = {
    signal.SIGKILL,
    signal.SIGILL,
    signal.SIGTRAP,
    signal.SIGABRT,
    signal.SIGBUS,
    signal.SIGFPE,
    signal.SIGSEGV,
}
# The log names the processes that a node starts, and reports the end of those that the node reaps itself.
EVENTS = re.compile(
    r"guard: pid (?P<guard_started>\d+) runs"
    r"|cluster \S+, pid (?P<gateway_started>\d+)"
    r"|vip: the guard process (?P<guard_hangs>does not respond)"
    r"|vip: the guard (?:process )?(?P<guard_ended>ended[^;\n]*);"
    r"|upgrade: [^:\n]*(?P<taken_over>has taken over)"
    r"|: the new process (?P<successor_ended>ended.*)"
    r"|crash: the \w+ crashed with (?P<crashed>SIG\w+)"
)
TIMESTAMP = re.compile(r"\d{4}-\d\d-\d\dT[\d:.]+Z")


class ExitError(CheckError):
    """A gateway or guard has ended without an order."""


@dataclass
class Process:
    role: str
    pid: int
    may_exit_cleanly: bool = False
    child: subprocess.Popen[bytes] | None = None

    def status(self) -> int | None:
        return self.child.poll() if self.child else exit_status(self.pid)

    def may_end_with(self, status: int) -> bool:
        orders = ordered_signals[self.pid]
        # Popen also reports 0 for a child that `ending_descendants` has killed and reaped.
        if status == 0:
            return self.may_exit_cleanly or bool(orders & {signal.SIGTERM, signal.SIGKILL})
        return -status in orders


def describe(status: int) -> str:
    return f"was killed by {signal.Signals(-status).name}" if status < 0 else f"exited with status {status}"


class ExitWatch:
    """Watches the processes of one node. It needs no thread, because their zombies keep their exit statuses."""

    def __init__(self, log: Path) -> None:
        adopt_orphans()
        self.log, self.offset = log, log.stat().st_size if log.exists() else 0
        self.tail: list[str] = []
        self.expects_failed_upgrades = False
        self.expected_statuses: dict[int, int] = {}
        self.stopped_guard = 0
        self.running: list[Process] = []
        self.newest_gateway = self.newest_guard = 0
        self.guard_starts: dict[int, str] = {}
        self.findings: dict[str, str] = {}
        self.lock = threading.Lock()

    def add(self, gateway: subprocess.Popen[bytes]) -> None:
        with self.lock:
            # An earlier upgrade in the log must not count as the replacement of this process.
            self.read_log()
            self.running.append(Process("gateway", gateway.pid, child=gateway))

    def expect_status(self, pid: int, status: int) -> None:
        """Announces a command that ends the process."""
        self.expected_statuses[pid] = status

    def expect_stop_of_guard(self) -> None:
        """Announces that a new process is stopped on probation. The rollback then finds that its guard has ended."""
        with self.lock:
            self.read_log()
            self.stopped_guard = self.newest_guard

    def check(self) -> None:
        if exits := self.unordered():
            raise ExitError("\n".join(["an exit that the test did not order:", *exits, "the log ends:", *self.tail]))

    def unordered(self) -> list[str]:
        """Describes each exit so far that was not ordered."""
        with self.lock:
            self.read_log()
            ended = [(process, status) for process in self.running if (status := process.status()) is not None]
            # A process may have logged its replacement just before it ended.
            self.read_log()
            for process, status in ended:
                self.running.remove(process)
                if not process.may_end_with(status) and status != self.expected_statuses.get(process.pid):
                    self.findings[f"the {process.role} (pid {process.pid})"] = describe(status)
            return [f"{self.log.stem}: {who} {how}" for who, how in self.findings.items()]

    def read_log(self) -> None:
        if not self.log.exists():
            return
        with self.log.open("rb") as file:
            file.seek(self.offset)
            lines, newline, _ = file.read().rpartition(b"\n")
        self.offset += len(lines) + len(newline)
        text = lines.decode(errors="replace")
        self.tail = [*self.tail, *text.splitlines()][-TAIL_LINES:]
        for line in text.splitlines():
            for match in EVENTS.finditer(line):
                event, timestamp = str(match.lastgroup), TIMESTAMP.search(line)
                self.handle(event, match[event], timestamp[0] if timestamp else "")

    def guard_at(self, timestamp: str) -> int:
        """A new guard can log its start before a busy gateway has written the line about its predecessor's end."""
        earlier = [pid for pid, start in self.guard_starts.items() if start <= timestamp]
        return earlier[-1] if earlier else self.newest_guard

    def handle(self, event: str, text: str, timestamp: str) -> None:
        guard = self.guard_at(timestamp)
        guard_orders = ordered_signals[guard]
        match event:
            case "gateway_started":
                self.newest_gateway = int(text)
            case "taken_over":
                for process in self.running:
                    process.may_exit_cleanly = True
                self.running.append(Process("gateway", self.newest_gateway))
            case "successor_ended" if not self.expects_failed_upgrades:
                self.findings["the new gateway of an upgrade"] = text
            case "guard_started":
                self.newest_guard = int(text)
                self.guard_starts[self.newest_guard] = timestamp
                # If it exits cleanly before its gateway, the gateway logs that.
                self.running.append(Process("guard", self.newest_guard, may_exit_cleanly=True))
            case "guard_hangs" if signal.SIGSTOP in guard_orders:
                # The gateway must kill a guard that the test has stopped.
                guard_orders.add(signal.SIGKILL)
            case "guard_ended" if not guard_orders & FATAL_TO_GUARD and guard != self.stopped_guard:
                self.findings.setdefault(f"the guard (pid {guard})", text)
            case "crashed" if not any(process.may_end_with(-signal.Signals[text]) for process in self.running):
                self.findings["the log"] = f"reports a crash with {text}"
