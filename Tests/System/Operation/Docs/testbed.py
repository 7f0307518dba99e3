"""The machines of the quick start: gw1, gw2, gw3 and a client, in containers with systemd."""

import contextlib
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab import ROOT
from lab.checks import CheckError
from lab.network import addresses_of, enter_namespaces
from lab.process import run
from lab.systemd import STAGE, Container, skip_unless_root
from lab.waiting import wait_for
from services import CLIENT, VIP, Services

QUICK_START = ROOT / "docs/start/quick-start.md"
NODE_FILE = "/etc/gwnode/node.json5"
ADDRESSES = {"gw1": "192.0.2.11", "gw2": "192.0.2.12", "gw3": "192.0.2.13", "client": CLIENT}
TEST_SETTINGS = "[Service]\nEnvironment=GWNODE_ASSERTIONS=1 GWNODE_ACME_LOOPBACK_ONLY=1\n"
# The filter removes the access log.
EVENT_LOG = "journalctl --unit='gwnode*' --output=short-precise | grep -vF ': {' | tail -n 100"
SYSLOG_SERVER = 'module(load="imtcp")\ninput(type="imtcp" port="514")\n'


def write(machine: Container, path: str, text: str) -> None:
    """A relative path starts at /root."""
    file = machine.root / Path("/root", path).relative_to("/")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


def swift_libraries(binary: Path) -> list[Path]:
    """Only a release build contains the Swift runtime."""
    return [Path(path) for path in re.findall(r"=> (\S+/swift/\S+)", run("ldd", binary).stdout)]


class Testbed:
    def __init__(self, services: Services, machines: dict[str, Container]) -> None:
        self.services, self.machines = services, machines
        self.nodes = [machine for name, machine in machines.items() if name != "client"]

    def holder(self) -> Container:
        def find() -> Container | None:
            return next((node for node in self.nodes if VIP in addresses_of(node.name)), None)

        return wait_for("a holder of the virtual address", find)

    def select(self, place: str) -> list[Container]:
        if place == "each":
            return self.nodes
        return [self.holder() if place == "holder" else self.machines[place]]

    def wait_for_failover(self) -> None:
        wait_for("working failover", lambda: "tolerates 1" in self.nodes[0].execute("gwnode status").stdout)

    def erase(self) -> None:
        """Removes the cluster. The empty data directories still belong to the service's user."""
        script = f"""systemctl stop gwnode; systemctl reset-failed
            rm -f {NODE_FILE}; mkdir -p /var/lib/gwnode; find /var/lib/gwnode -mindepth 1 -delete"""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.run(script), self.nodes))


@contextlib.contextmanager
def booted(test: str, binary: Path, debian: int = 12) -> Iterator[Testbed]:
    """Yields machines that have the package of `binary` in /root, under the name that the quick start uses."""
    skip_unless_root(test)
    enter_namespaces(or_skip=test)
    STAGE.mkdir()
    services = Services(binary.resolve(), STAGE)
    machines = {name: Container(name, address, debian=debian) for name, address in ADDRESSES.items()}
    write(machines["client"], "/etc/rsyslog.d/server.conf", SYSLOG_SERVER)
    machines["client"].put(binary, "/usr/bin/gwnode")
    with contextlib.ExitStack() as stack:
        with ThreadPoolExecutor() as pool:
            # The default compression takes half a minute.
            build = pool.submit(
                run, "env", "DPKG_DEB_COMPRESSOR_TYPE=none", ROOT / "packaging/debian/build", binary, STAGE
            )
            list(pool.map(stack.enter_context, machines.values()))
        package_name = re.findall(r"gwnode_\S+\.deb", QUICK_START.read_text())[0]
        for machine in machines.values():
            services.connect(machine)
            for library in swift_libraries(binary):
                machine.put(library, f"/usr/lib/{library.name}")
            machine.put(Path(build.result().stdout.strip()), f"/root/{package_name}")
            write(machine, "/usr/lib/systemd/system/gwnode.service.d/test.conf", TEST_SETTINGS)
        testbed = Testbed(services, machines)
        try:
            yield testbed
        except CheckError:
            for node in testbed.nodes:
                # A machine that is off cannot be asked.
                with contextlib.suppress(OSError):
                    print(f"the journal of {node.name}:\n{node.execute(EVENT_LOG).stdout}", flush=True)
            raise
