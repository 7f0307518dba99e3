"""Runs the processes of suites in parallel."""

import functools
import math
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from lab.process import ending_descendants

from runner.suite import Suite


@functools.cache
def can_isolate_ports() -> bool:
    return subprocess.getstatusoutput("unshare --net ip link set lo up")[0] == 0


@dataclass
class Job:
    suite: Suite
    arguments: str
    log: Path
    started: float = 0
    ended: float = 0
    cpu_seconds: float = 0
    exit_code: int | None = None

    @property
    def cores(self) -> float:
        # Only Swift tests reserve their ports across processes, so other suites run alone in a shared network.
        may_collide = self.suite.uses_ports and not self.suite.is_swift and not can_isolate_ports()
        return math.inf if may_collide else self.suite.cores

    def start(self) -> int:
        """Returns the process ID of the job's supervisor."""
        suite = self.suite
        # A lower priority would starve the suite on a busy machine.
        launcher = ["nice", "-n", "5"] if suite.is_cpu_bound else []
        script = f"set -- {self.arguments}\n{suite.command}"
        if suite.uses_ports and can_isolate_ports():
            launcher += ["unshare", "--net"]
            script = f"ip link set lo up\n{script}"
        command = shlex.join([*launcher, "bash", "-euo", "pipefail", "-c", script])
        self.log.write_text("")
        self.started = time.monotonic()
        return os.posix_spawn(
            sys.executable,
            [sys.executable, "-m", "runner.supervisor", str(suite.timeout_minutes * 60), command],
            os.environ | ({"PROGRAM": str(Path(suite.program.name).absolute())} if suite.program else {}),
            file_actions=[
                (os.POSIX_SPAWN_OPEN, 0, os.devnull, os.O_RDONLY, 0),
                (os.POSIX_SPAWN_OPEN, 1, self.log, os.O_WRONLY | os.O_APPEND, 0),
                (os.POSIX_SPAWN_DUP2, 1, 2),
            ],
        )


def run_jobs(jobs: list[Job], cores: float, on_end: Callable[[Job], None], *, shows_output: bool) -> None:
    """Starts the jobs in order whenever cores are free. `shows_output` is for a single job."""
    waiting = list(jobs)
    running: dict[int, Job] = {}
    tail = None
    with ending_descendants():
        while waiting or running:
            if waiting and (not running or sum(job.cores for job in (waiting[0], *running.values())) <= cores):
                job = waiting.pop(0)
                pid = job.start()
                running[pid] = job
                if shows_output:
                    tail = subprocess.Popen(["tail", "-n", "+1", "-f", "-s", "0.1", f"--pid={pid}", job.log])
                continue
            pid, status, usage = os.wait4(-1, 0)
            if pid not in running:
                continue
            job = running.pop(pid)
            job.ended = time.monotonic()
            job.cpu_seconds = usage.ru_utime + usage.ru_stime
            job.exit_code = os.waitstatus_to_exitcode(status)
            if tail:
                tail.wait()
            on_end(job)
