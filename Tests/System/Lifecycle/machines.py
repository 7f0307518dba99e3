"""Lab machines whose nodes are set up with `init` and `join`, and what an operator can do and see on them."""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

from lab.checks import CheckError
from lab.mix.messages import HTTP_PORT
from lab.network import Network, launcher, on, pids
from lab.process import send_signal, spawn
from lab.waiting import TIMEOUT, wait_for

COUNT = 6
DISK_MEGABYTES = 200
TIMING = "cautious"


def ask(address, path, headers=None):
    """Returns the status and the body of a response, or 0 and the error."""
    with contextlib.closing(http.client.HTTPConnection(address, HTTP_PORT, timeout=1)) as connection:
        try:
            connection.request("GET", path, headers=headers or {})
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace").strip()
        except (OSError, http.client.HTTPException) as error:
            return 0, repr(error)


class Machine:
    def __init__(self, number, network, folder, program):
        self.number, self.name, self.address = number, f"gw{number}", network.address(number)
        self.network, self.folder = network, folder
        self.disk = folder / self.name
        self.data, self.node_file = self.disk / "data", self.disk / "node.json5"
        self.program = folder / f"{self.name}-bin/gwnode"
        self.is_witness, self.environment = False, {}
        self.program.parent.mkdir()
        self.disk.mkdir()
        on(None, f"mount -t tmpfs -o size={DISK_MEGABYTES}m tmpfs {self.disk}")
        self.install(program)

    def __repr__(self):
        return self.name

    def install(self, program):
        """Like a package manager, this replaces the file."""
        new = self.program.with_suffix(".new")
        new.hardlink_to(program)
        new.replace(self.program)
        new.unlink(missing_ok=True)

    def execute(self, *words, is_local=True):
        selection = ["--config", str(self.node_file)] if is_local else []
        command = [*launcher(self.name), str(self.program), *map(str, words), *selection]
        return subprocess.run(
            command,
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )

    def require(self, *words, is_local=True):
        result = self.execute(*words, is_local=is_local)
        if result.returncode != 0:
            line = " ".join(map(str, words))
            raise CheckError(f"`{line}` on {self} exits with {result.returncode}: {result.stdout}{result.stderr}")
        return result.stdout

    def set_up(self, *words):
        """Runs `init` or `join`, and starts the node."""
        self.require(*words, "--name", self.name, "--directory", self.disk, is_local=False)
        self.start()

    def status(self):
        """Returns an empty status if the node does not respond."""
        result = self.execute("status", "--format", "json")
        return json.loads(result.stdout) | {"isHealthy": result.returncode == 0} if result.stdout else {}

    def new_token(self):
        return re.search(r"gwjoin_\S+", self.require("join-tokens", "create"))[0]

    def set_timing(self, timing):
        self.node_file.write_text(re.sub(r'timing: "\w+"', f'timing: "{timing}"', self.node_file.read_text()))

    @property
    def is_running(self):
        return bool(pids(self.name))

    @property
    def gateway(self):
        """The process that has the data directory, which an upgrade changes."""
        return int((self.data / "lock").read_text().split()[0])

    def start(self):
        wait_for(f"the end of the processes on {self}", lambda: not self.is_running)
        command = [*launcher(self.name), str(self.program), "run", "--config", str(self.node_file)]
        spawn(command, self.folder / f"{self.name}.log", os.environ | self.environment)
        wait_for(f"the start of {self}", lambda: self.execute("status", "--stale").stdout)

    def stop(self):
        if self.is_running:
            send_signal(signal.SIGTERM, [self.gateway])
        self.wait_for_end()

    def wait_for_end(self):
        """The old process of an upgrade can outlast its successor. A service manager ends it too."""
        pid = self.gateway
        wait_for(f"the end of the gateway on {self}", lambda: pid not in pids(self.name))
        wait_for(f"the end of {self}", lambda: send_signal(signal.SIGKILL, pids(self.name)) or not self.is_running)

    def power_off(self):
        self.network.cable(self.number, "down").wait()
        wait_for(f"the end of {self}", lambda: send_signal(signal.SIGKILL, pids(self.name)) or not self.is_running)

    def boot(self):
        """The service is not started."""
        self.network.replace(self.number)

    def erase(self):
        self.node_file.unlink(missing_ok=True)
        shutil.rmtree(self.data, ignore_errors=True)

    def usage(self):
        process = Path("/proc", str(self.gateway))
        return {
            "descriptors": len(list((process / "fd").iterdir())),
            "megabytes of memory": int(re.search(r"RssAnon:\s+(\d+)", (process / "status").read_text())[1]) >> 10,
            "megabytes on disk": int(on(None, f"du -sm --exclude=previous {self.data}", check=False).split()[0]),
            "words in nftables": len(on(self.name, "nft list ruleset").split()),
        }


def make_machines(folder, program):
    network = Network(COUNT)
    return network, [Machine(number, network, folder, program) for number in network.numbers]
