"""Debian machines that have booted with systemd. They need root, and `enter_namespaces` and `add_switch` first.

`.ci/install-tools systemd-12` makes the files of a container with Debian 12.
"""

import abc
import contextlib
import os
import shutil
import subprocess
import sys
import uuid
from pathlib import Path
from typing import Self

from lab import ROOT
from lab.checks import CheckError, skip
from lab.network import add_machine, on, plug_in
from lab.process import run, spawn
from lab.waiting import wait_for

# `enter_namespaces` has mounted a tmpfs at /run, which ends with the script.
STAGE = Path("/run/lab")
ENVIRONMENT = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin",
    "HOME": "/root",
    "DEBIAN_FRONTEND": "noninteractive",
}
# An emulated machine on a busy host needs minutes to boot.
TIMEOUT = 900


def skip_unless_root(test: str) -> None:
    if os.geteuid() != 0:
        skip(test, "needs root")
        sys.exit(0)


class Machine(abc.ABC):
    """It runs within a `with` statement. systemd-networkd gives eth0 its address, which has the prefix length 24."""

    process: subprocess.Popen[bytes]
    # How many seconds of this host a second of the busy machine can take.
    slowdown = 1

    def __init__(self, name: str, address: str, image: Path, router: str | None) -> None:
        self.name, self.address, self.folder = name, address, STAGE / name
        self.root = self.folder / "root"
        for part in ("upper", "work", "root"):
            (self.folder / part).mkdir(parents=True)
        layers = f"lowerdir={image},upperdir={self.folder}/upper,workdir={self.folder}/work"
        run("mount", "-t", "overlay", "overlay", "-o", layers, self.root)
        route = f"Gateway={router}\n" if router else ""
        network = f"[Match]\nName=eth0\n[Network]\nAddress={address}/24\nLinkLocalAddressing=no\n{route}"
        (self.root / "etc/systemd/network/eth0.network").write_text(network)
        (self.root / "etc/hostname").write_text(f"{name}\n")
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{address} {name}\n")
        (self.root / "etc/resolv.conf").write_text("")
        (self.root / "etc/machine-id").write_text(f"{uuid.uuid4().hex}\n")
        run("chroot", self.root, "systemctl", "enable", "systemd-networkd")
        run("chroot", self.root, "systemctl", "mask", "timers.target", "getty.target")

    @abc.abstractmethod
    def power_on(self) -> None: ...

    @abc.abstractmethod
    def power_off(self) -> None:
        """Ends the machine without a shutdown. Its files stay."""

    @abc.abstractmethod
    def execute(self, script: str) -> subprocess.CompletedProcess[str]: ...

    @abc.abstractmethod
    def put(self, source: Path, path: str) -> None:
        """Copies a file to the machine."""

    def __enter__(self) -> Self:
        try:
            self.boot()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        if error and (console := self.folder / "console").exists():
            print(f"the console of {self.name}:\n{console.read_text(errors='replace')[-3000:]}", flush=True)
        self.power_off()
        run("umount", "--lazy", self.root)
        shutil.rmtree(self.folder)

    def boot(self) -> None:
        def has_booted() -> bool:
            if self.process.poll() is not None:
                raise CheckError(f"{self.name} does not boot")
            return self.execute("systemctl is-system-running --wait").stdout.strip() in ("running", "degraded")

        self.power_on()
        wait_for(f"{self.name} to boot", has_booted, TIMEOUT, interval=0.2, ignoring=(OSError,))
        self.run("/lib/systemd/systemd-networkd-wait-online")

    def reboot(self) -> None:
        """Shuts down in order, and boots with a network that has forgotten its addresses, tables and settings."""
        with contextlib.suppress(OSError):
            self.execute("systemctl --no-block poweroff")
        self.process.wait(TIMEOUT)
        self.power_off()
        self.boot()

    def run(self, script: str) -> str:
        """Runs bash as root in /root until the first error, and returns what it wrote to both outputs."""
        result = self.execute(f"set -eo pipefail\n{script}")
        if result.returncode != 0:
            raise CheckError(f"on {self.name}, `{script}` exits with {result.returncode}:\n{result.stdout}")
        return result.stdout.strip()

    def succeeds(self, script: str) -> bool:
        return self.execute(f"set -eo pipefail\n{script}").returncode == 0

    def journal(self) -> str:
        return self.execute("journalctl --no-pager --output=short-precise --lines=60 --unit='gwnode*'").stdout


def own_control_group() -> Path:
    mount = run("findmnt", "--types=cgroup2", "--first-only", "--noheadings", "--output=TARGET").stdout.strip()
    return Path(mount + Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip())


class Container(Machine):
    """Runs in systemd-nspawn, in the network namespace that has its name. `root` is its root directory."""

    def __init__(self, name: str, address: str, *, debian: int = 12, router: str | None = None) -> None:
        super().__init__(name, address, ROOT / f".build/systemd-{debian}", router)
        self.group = own_control_group() / f"lab-{uuid.uuid4().hex}"

    def power_on(self) -> None:
        add_machine(self.name)
        plug_in(self.name)
        self.group.mkdir()
        # With its own control group as the root of the hierarchy, systemd-nspawn needs no systemd on this machine.
        start = f"""echo 0 > {self.group}/cgroup.procs && exec unshare --cgroup --pid --fork --mount-proc sh -ec '
            mount -t cgroup2 cgroup2 /sys/fs/cgroup
            exec systemd-nspawn --boot --register=no --keep-unit --console=passive --link-journal=no \\
                --resolv-conf=off --timezone=off --machine={self.name} --directory={self.root} \\
                --network-namespace-path=/run/netns/{self.name} --capability=CAP_NET_ADMIN,CAP_IPC_LOCK'"""
        environment = ENVIRONMENT | {"SYSTEMD_NSPAWN_API_VFS_WRITABLE": "network"}
        self.process = spawn(["sh", "-c", start], self.folder / "console", environment)

    def power_off(self) -> None:
        if not self.group.exists():
            return
        (self.group / "cgroup.kill").write_text("1")
        self.process.wait()
        wait_for(f"{self.name} to end", lambda: "populated 0" in (self.group / "cgroup.events").read_text())
        for folder, _, _ in os.walk(self.group, topdown=False):
            Path(folder).rmdir()
        on(None, f"ip link delete to-{self.name}")
        on(None, f"ip netns delete {self.name}")

    def launcher(self) -> list[str]:
        """Returns the words that start a program in the container."""
        pids = (self.group / "payload/init.scope/cgroup.procs").read_text().split()
        if not pids:
            raise ProcessLookupError(f"systemd does not run on {self.name}")
        return ["nsenter", "--all", f"--target={min(pids, key=int)}", "--wdns=/root"]

    def execute(self, script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [*self.launcher(), "bash", "-c", script],
            env=ENVIRONMENT,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )

    def put(self, source: Path, path: str) -> None:
        shutil.copy(source, self.root / path.lstrip("/"))
