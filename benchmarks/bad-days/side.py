"""What a scenario can do with either side, and the service manager that both run under."""

import abc
import contextlib
import math
import os
import select
import signal
import subprocess
import threading
import time
from pathlib import Path

from figures import Status
from lab.machines import Machine
from lab.network import launcher, pids
from lab.process import send_signal, spawn
from lab.troubles import Trouble
from website import Backend, Website

# This is the RestartSec of gwnode's and HAProxy's units.
RESTART_SECONDS = 0.1
# A proxy that cannot start must not take the processors from other trials.
RESTART_AGAIN_SECONDS = 1


def wait_for_end(pid: int) -> None:
    """The process need not be a child, as after an upgrade."""
    with contextlib.suppress(ProcessLookupError), os.fdopen(os.pidfd_open(pid), "rb") as process:
        poll = select.poll()
        poll.register(process, select.POLLIN)
        poll.poll()


class Side(abc.ABC):
    def __init__(self, website: Website) -> None:
        self.website, self.setup, self.machines = website, website.setup, website.machines
        self.in_service: set[Machine] = set()
        self.enabled_at = dict.fromkeys(self.machines, -math.inf)
        self.restarts = 0
        self.lock = threading.Lock()

    @abc.abstractmethod
    def install(self) -> None:
        """Configures and starts all machines, and waits until the standbys are ready."""

    @abc.abstractmethod
    def start_services(self, machine: Machine) -> None:
        """Starts what does not run, without waiting."""

    @abc.abstractmethod
    def stop_services(self, machine: Machine) -> None: ...

    @abc.abstractmethod
    def proxy(self, machine: Machine) -> list[int]:
        """Returns the running processes that serve clients."""

    @abc.abstractmethod
    def reload(self, machine: Machine) -> None:
        """Does what `systemctl reload` does, without waiting."""

    @abc.abstractmethod
    def change(self) -> None:
        """Adds a route, without waiting. During a trouble, the change may fail."""

    @abc.abstractmethod
    def drain(self, backend: Backend) -> None:
        """Takes a backend out of service, as a deployment's script does."""

    @abc.abstractmethod
    def readmit(self, backend: Backend) -> None: ...

    @abc.abstractmethod
    def status(self) -> Status | None:
        """Returns nothing if the side has no such command, or no machine is in service."""

    def launch(self, machine: Machine, *words: str | Path) -> subprocess.Popen[bytes]:
        log = self.website.folder / f"{machine}.log"
        return spawn([*launcher(machine.name), *map(str, words)], log, os.environ | machine.environment)

    def start(self) -> None:
        self.install()
        self.in_service.update(self.machines)
        for machine in self.machines:
            threading.Thread(target=self.supervise, args=[machine], daemon=True).start()

    def supervise(self, machine: Machine) -> None:
        while True:
            if machine in self.in_service and (running := self.proxy(machine)):
                wait_for_end(running[0])
            has_ended = machine in self.in_service and not self.proxy(machine)
            time.sleep(RESTART_SECONDS)
            if has_ended:
                with self.lock:
                    if machine in self.in_service and not self.proxy(machine):
                        self.restarts += 1
                        self.start_services(machine)
                time.sleep(RESTART_AGAIN_SECONDS)

    def enable(self, machine: Machine) -> None:
        with self.lock:
            self.start_services(machine)
            self.enabled_at[machine] = time.monotonic()
            self.in_service.add(machine)

    def disable(self, machine: Machine) -> None:
        with self.lock:
            self.in_service.remove(machine)

    def crashed(self, machine: Machine) -> Trouble:
        """Kills the proxy, which the service manager starts again."""
        restarts = self.restarts
        send_signal(signal.SIGKILL, self.proxy(machine))
        return Trouble(f"crash on {machine}", lambda: None, lambda: self.restarts > restarts)

    def killed(self, machine: Machine) -> Trouble:
        """Kills the proxy, which stays down."""
        self.disable(machine)
        send_signal(signal.SIGKILL, self.proxy(machine))
        return Trouble(f"kill on {machine}", lambda: self.enable(machine), lambda: not self.proxy(machine))

    def stopped(self, machine: Machine) -> Trouble:
        self.disable(machine)
        self.stop_services(machine)
        return Trouble(f"stop of {machine}", lambda: self.enable(machine), lambda: not self.proxy(machine))

    def powered_off(self, machine: Machine) -> Trouble:
        def repair() -> None:
            machine.boot()
            self.enable(machine)

        self.disable(machine)
        machine.power_off()
        return Trouble(f"power loss of {machine}", repair, lambda: not pids(machine.name))
