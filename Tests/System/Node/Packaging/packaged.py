"""What the tests of the Debian package share: a node on a machine with systemd, and the examples of the manual."""

import contextlib
import re
import shlex
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from lab import ROOT
from lab.network import CLIENT, VIP, add_switch
from lab.process import run, serving
from lab.systemd import Machine
from lab.waiting import TIMEOUT, wait_for

NODE_FILE = "/etc/gwnode/node.json5"
ACCESS_LOG = "/var/log/gwnode/access.log"
BACKEND_PORT = 8080
GREETING = "hello"


def example(page: str, part: str) -> str:
    """Returns the first code block of a page of the manual that contains `part`."""
    blocks = re.findall(r"```\w+\n(.*?)```", (ROOT / "docs" / page).read_text(), re.DOTALL)
    return str(next(block for block in blocks if part in block))


@contextlib.contextmanager
def network_with_backend() -> Iterator[None]:
    add_switch(f"{CLIENT}/24")
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "index.html").write_text(GREETING)
        with serving(["python3", "-m", "http.server", str(BACKEND_PORT)], BACKEND_PORT, Path(folder)):
            yield


class Node:
    def __init__(self, machine: Machine) -> None:
        self.machine, self.run, self.succeeds = machine, machine.run, machine.succeeds

    def install(self, package: Path) -> str:
        if not self.succeeds(f"test -e {package.name}"):
            self.machine.put(package, f"/root/{package.name}")
        return self.run(f"dpkg -i {package.name}")

    def init(self, timing: str = "wan") -> str:
        return self.run(f"gwnode init --address {VIP} --to {CLIENT}:{BACKEND_PORT} --timing {timing}")

    def write(self, path: str, text: str, mode: str = "644") -> None:
        self.run(f"printf %s {shlex.quote(text)} | install -D -m {mode} /dev/stdin {path}")

    def add_setting(self, line: str) -> None:
        self.write(NODE_FILE, re.sub(r"(?m)^\{", lambda _: f"{{\n{line}\n", self.run(f"cat {NODE_FILE}"), count=1))

    def override(self, text: str) -> None:
        """Does what `systemctl edit gwnode` does."""
        self.write("/etc/systemd/system/gwnode.service.d/override.conf", text)
        self.run("systemctl daemon-reload")

    def show(self, name: str) -> str:
        return self.run(f"systemctl show --property={name} --value gwnode")

    def pid(self) -> int:
        return int(self.show("MainPID"))

    def uid(self) -> int:
        return int(self.run(f"ps -o uid= -p {self.pid()}"))

    def wait_for(self, what: str, poll: Callable[[], object]) -> None:
        wait_for(what, poll, TIMEOUT * self.machine.slowdown, interval=0.2 * self.machine.slowdown)

    def wait_until(self, script: str) -> None:
        self.wait_for(f"`{script}` on {self.machine.name}", lambda: self.succeeds(script))

    def wait_until_served(self, path: str = "/") -> None:
        command = ["curl", "--silent", "--max-time", "5", f"http://{VIP}{path}"]
        self.wait_for("a response at the virtual address", lambda: run(*command, check=False).stdout == GREETING)

    def rotate_logs(self) -> None:
        self.run("logrotate --force /etc/logrotate.d/gwnode")

    @contextlib.contextmanager
    def showing_journal_on_failure(self) -> Iterator[None]:
        try:
            yield
        except Exception:
            print(f"the journal of {self.machine.name}:\n{self.machine.journal()}", flush=True)
            raise
