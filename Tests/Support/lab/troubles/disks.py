"""Troubles of disks and mounts."""

import errno
import os
import shutil
import stat
from pathlib import Path

from lab.process import run, spawn
from lab.troubles import Trouble
from lab.troubles.processes import frozen
from lab.waiting import wait_for


class Storage:
    """The storage of all programs that were started with `environment`. Its troubles hit them when they sync a file."""

    def __init__(self, folder: Path) -> None:
        library = folder / "bad-disk.so"
        run("clang", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("bad_disk.c"))
        self.control, self.hit = folder / "bad-disk", folder / "bad-disk-hit"
        self.environment = {"LD_PRELOAD": str(library), "BAD_DISK": str(self.control), "BAD_DISK_HIT": str(self.hit)}

    def slow(self, seconds: float) -> Trouble:
        return self.begin("slow storage", seconds, 0)

    def frozen(self) -> Trouble:
        return self.begin("frozen storage", 24 * 3600, 0)

    def read_only(self) -> Trouble:
        return self.begin("read-only storage", 0, errno.EROFS)

    def begin(self, name: str, seconds: float, error: int) -> Trouble:
        shutil.rmtree(self.hit, ignore_errors=True)
        self.control.symlink_to(f"{round(seconds * 1000)} {error}")
        return Trouble(name, self.control.unlink, self.hit.exists)


def full_disk(disk: Path, spare_bytes: int = 0) -> Trouble:
    """Fills a machine's own file system with the file `filler`."""
    if not disk.is_mount():
        raise ValueError(f"{disk} shares its file system")
    filler = disk / "filler"
    with filler.open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disk).free - spare_bytes)
    return Trouble(f"full disk {disk.name}", filler.unlink, filler.exists)


def world_readable(folder: Path) -> Trouble:
    run("chmod", "-R", "a+rX", folder)
    return Trouble(
        f"loose permissions of {folder.name}",
        repair=lambda: run("chmod", "-R", "go-rwx", folder),
        has_effect=lambda: bool(folder.stat().st_mode & stat.S_IROTH),
    )


class Share:
    """A mount at `path` that can hang, like NFS without its server. It needs bindfs."""

    def __init__(self, folder: Path) -> None:
        self.path, export = folder / "share", folder / "export"
        self.path.mkdir()
        export.mkdir()
        self.server = spawn(["bindfs", "-f", str(export), str(self.path)], folder / "bindfs.log")
        wait_for("the mount of the share", self.path.is_mount)

    def hung(self) -> Trouble:
        return frozen([self.server.pid])
