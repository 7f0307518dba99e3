"""Troubles that keep a machine's processes from running."""

import contextlib
import os
import random
import re
import resource
import signal
import uuid
from collections.abc import Sequence
from pathlib import Path

from lab.network import Network, on, pids
from lab.process import send_signal
from lab.troubles import Trouble, repeated

CGROUPS = Path("/sys/fs/cgroup")
QUOTA_PERIOD_MICROSECONDS = 100_000


def status_field(pid: int, name: str) -> str:
    """Returns the first word of a field of /proc/PID/status, or nothing if the process has ended."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        if found := re.search(rf"^{name}:\s+(\S+)", Path(f"/proc/{pid}/status").read_text(), re.MULTILINE):
            return found[1]
    return ""


def frozen(processes: Sequence[int]) -> Trouble:
    """Stops processes, while their kernel keeps accepting connections."""
    send_signal(signal.SIGSTOP, processes)
    return Trouble(
        "frozen processes",
        repair=lambda: send_signal(signal.SIGCONT, processes),
        has_effect=lambda: any(status_field(pid, "State") == "T" for pid in processes),
    )


def pauses(network: Network, node: int, seconds: float, interval: float) -> Trouble:
    """Pauses the whole machine again and again, as a hypervisor does."""
    return repeated(f"pauses of gw{node}", lambda: network.pause([node], seconds), lambda: interval)


def random_pauses(network: Network, node: int, longest: float) -> Trouble:
    """Pauses the machine about once a second. Each machine has its own series, which is the same in every run."""
    dice = random.Random(node)
    return repeated(
        f"random pauses of gw{node}",
        lambda: network.pause([node], dice.uniform(0, longest)),
        lambda: dice.uniform(0.5, 1.5),
    )


def cpu_quota(machine: str, processors: float) -> Trouble:
    """Confines the processes as a container does. They lose real-time scheduling for good, since it evades quotas."""
    is_version_1 = (CGROUPS / "cpu/cpu.cfs_quota_us").exists()
    root, limit = (CGROUPS / "cpu", "cpu.cfs_quota_us") if is_version_1 else (CGROUPS, "cpu.max")
    own_line = r"[:,]cpu(?:,\w+)*:/(.*)" if is_version_1 else r"0::/(.*)"
    home = root / re.findall(own_line, Path("/proc/self/cgroup").read_text())[0]
    group = root / f"gwnode-lab-{uuid.uuid4()}"

    def move(pid: int, destination: Path) -> None:
        with contextlib.suppress(ProcessLookupError):
            (destination / "cgroup.procs").write_text(str(pid))

    def repair() -> None:
        while members := (group / "cgroup.procs").read_text().split():
            move(int(members[0]), home)
        group.rmdir()

    group.mkdir()
    (group / limit).write_text(str(round(processors * QUOTA_PERIOD_MICROSECONDS)))
    for pid in pids(machine):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for thread in Path(f"/proc/{pid}/task").iterdir():
                os.sched_setscheduler(int(thread.name), os.SCHED_OTHER, os.sched_param(0))
        move(pid, group)
    return Trouble(f"CPU quota of {machine}", repair, lambda: "nr_throttled 0" not in (group / "cpu.stat").read_text())


def without_descriptors(processes: Sequence[int]) -> Trouble:
    """Keeps the processes from opening anything, as a full machine does to all but those of root."""
    limits = {pid: resource.prlimit(pid, resource.RLIMIT_NOFILE) for pid in processes}

    def set_limits(soft: int | None = None) -> None:
        for pid, (usual, hard) in limits.items():
            with contextlib.suppress(ProcessLookupError):
                resource.prlimit(pid, resource.RLIMIT_NOFILE, (soft or usual, hard))

    set_limits(3)
    return Trouble("no descriptors", set_limits, lambda: bool(limits))


def show_memory_size(folder: Path, megabytes: int) -> None:
    """Makes all machines report this size to the programs that start from now on."""
    file = folder / "meminfo"
    file.write_text("".join(f"{field}: {megabytes << 10} kB\n" for field in ("MemTotal", "MemFree", "MemAvailable")))
    on(None, f"mount --bind {file} /proc/meminfo")


def oom_killer(machine: str, megabytes: int) -> Trouble:
    """Kills the largest of the machine's processes whenever they exceed this size together."""

    def check() -> None:
        kilobytes = {pid: int(status_field(pid, "RssAnon") or 0) for pid in pids(machine)}
        if sum(kilobytes.values()) > megabytes << 10:
            send_signal(signal.SIGKILL, [max(kilobytes, key=lambda pid: kilobytes[pid])])

    return repeated(f"OOM killer of {machine}", check, lambda: 0.25)
