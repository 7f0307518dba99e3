"""The cluster that the pages describe: gw1, gw2 and gw3 with the upstream `app`, and a reader's shell."""

import os
import re
import shutil
import subprocess
from pathlib import Path

from lab import ROOT
from lab.cluster import Cluster
from lab.process import spawn, stop
from lab.waiting import TIMEOUT

BACKENDS = ["10.0.0.21:8080", "10.0.0.22:8080"]
# Commands use these folders of the lab in place of the system paths that the pages name.
PATHS = {"/etc/gwnode": "etc", "/var/backups": "backups"}

GATEWAY_FILE = """{
    virtualAddresses: ["127.0.0.100"],
    listeners: [{ name: "web", port: 8080 }],
    routes: [{ path: "/", upstream: "app" }],
    upstreams: [
        { name: "app", backends: [{ address: "10.0.0.21:8080" }, { address: "10.0.0.22:8080" }] },
    ],
}
"""


class Lab(Cluster):
    """The nodes use the files of cluster-configs/three-node, so the lab needs its own network namespace."""

    def __init__(self, binary: Path, folder: Path) -> None:
        self.variables = {"PATH": f"{folder}/bin:{os.environ['PATH']}", "HOME": str(folder), "USER": "anna"}
        self.variables |= {"EDITOR": "true", "GWNODE_ASSERTIONS": "1", "GWNODE_ACME_LOOPBACK_ONLY": "1"}
        super().__init__("gwnode", folder, self.variables)
        for name in ("bin", *PATHS.values()):
            (folder / name).mkdir()
        (folder / "bin/gwnode").symlink_to(binary)
        (folder / "gateway.json5").write_text(GATEWAY_FILE)
        for name in ("gw1", "gw2", "gw3"):
            text = (ROOT / f"cluster-configs/three-node/{name}.json5").read_text()
            text = text.replace('"data/', f'"{folder}/data/').replace('"gateway.json5"', f'"{folder}/gateway.json5"')
            (folder / f"{name}.json5").write_text(text)
        shutil.copy(folder / "gw1.json5", folder / "etc/node.json5")
        self.backends = [self.background(f"gwnode demo-backend --listen {one}", "backends.log") for one in BACKENDS]

    def stop_all(self) -> None:
        self.stop(*self.processes)
        stop(*self.backends)

    def erase(self, *nodes: int) -> None:
        for node in nodes:
            shutil.rmtree(self.folder / "data" / f"gw{node}")

    def background(self, command: str, log: str) -> subprocess.Popen[bytes]:
        return spawn(["bash", "-c", f"exec {command}"], self.folder / log, self.variables)

    def shell(self, command: str) -> tuple[int, str]:
        """Returns the exit code and the output. An exported variable stays set for later commands."""
        if exported := re.fullmatch(r"export (\w+)=(\S+)", command):
            self.variables[exported[1]] = exported[2]
            return 0, ""
        for path, name in PATHS.items():
            command = command.replace(path, str(self.folder / name))
        result = subprocess.run(
            ["bash", "-o", "pipefail", "-c", command],
            cwd=self.folder,
            env=self.variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            timeout=TIMEOUT,
            text=True,
            check=False,
        )
        return result.returncode, result.stdout
