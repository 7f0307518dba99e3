"""Knot, an authoritative name server (Debian's package knot)."""

import os
import subprocess
from collections.abc import Mapping
from pathlib import Path

from lab.process import spawn, stop
from lab.waiting import TIMEOUT, wait_for

ENVIRONMENT = os.environ | {"PATH": f"{os.environ['PATH']}:/usr/sbin"}
KEY_NAME = "acme"
KEY = "c2VjcmV0IG9mIHRoZSB0ZXN0cywgMzIgYnl0ZXMgLi4="


class Knot:
    """Serves `zones`, given as names with their records, and accepts updates that are signed with KEY."""

    def __init__(self, folder: Path, host: str, port: int, zones: Mapping[str, str | None]) -> None:
        """A zone without records comes from a primary, or else is answered with SERVFAIL."""
        self.folder, self.host, self.port, self.zones = folder, host, port, zones
        self.address = f"{host}:{port}"
        self.control = ["knotc", "--socket", str(folder / "knot.sock")]
        self.processes: list[subprocess.Popen[bytes]] = []

    def start(self, *, primary: "Knot | None" = None, secondary: "Knot | None" = None) -> None:
        self.folder.mkdir()
        other = primary or secondary or self
        role = "master: other" if primary else "notify: other" if secondary else ""
        for name, records in self.zones.items():
            if records is not None:
                (self.folder / f"{name.strip('.')}.zone").write_text(
                    f"$TTL 1\n@ SOA ns1 ops 1 1 1 86400 1\n{records}\n"
                )
        (self.folder / "knot.conf").write_text(
            f"""
server:
  rundir: {self.folder}
  listen: {self.host}@{self.port}
  udp-workers: 1
  tcp-workers: 1
  background-workers: 1
log:
  - target: stderr
    any: info
database:
  storage: {self.folder}
key:
  - id: {KEY_NAME}
    algorithm: hmac-sha256
    secret: {KEY}
remote:
  - id: other
    address: {other.host}@{other.port}
acl:
  - id: update
    key: {KEY_NAME}
    action: update
  - id: transfer
    address: 127.0.0.0/8
    action: [transfer, notify]
template:
  - id: default
    storage: {self.folder}
    acl: [update, transfer]
    {role}
zone:
"""
            + "".join(f"  - domain: {name}\n" for name in self.zones)
        )
        log = self.folder.with_suffix(".log")
        self.processes.append(spawn(["knotd", "--config", str(self.folder / "knot.conf")], log, ENVIRONMENT))
        loaded = [name for name, records in self.zones.items() if records is not None]
        wait_for("Knot", lambda: self.run("status") and all(self.run("zone-read", name) for name in loaded))

    def run(self, *arguments: str) -> str:
        """Returns the output of a command of knotc, which is empty if it fails."""
        result = subprocess.run(
            [*self.control, *arguments], env=ENVIRONMENT, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        return result.stdout if result.returncode == 0 else ""

    def texts(self, zone: str) -> list[tuple[str, str]]:
        """Returns the names and values of the zone's TXT records."""
        lines = wait_for(f"the zone {zone}", lambda: self.run("zone-read", zone)).splitlines()
        return sorted((words[1], words[4].strip('"')) for words in map(str.split, lines) if words[3] == "TXT")

    def close(self) -> None:
        stop(*self.processes)
