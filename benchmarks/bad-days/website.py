"""The website that both sides serve, with its machines, backends, files and name server."""

import os
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from databases import Database, Databases
from lab.certificates import EC_KEY, Certificate, make_certificate
from lab.machines import Machine
from lab.mix.driver import Mix
from lab.network import CLIENT, VIP, Network, add_cable, add_machine, bring_up, launcher, on, pids, plug_in
from lab.process import run, send_signal, spawn, stop
from lab.troubles import Trouble, processes
from lab.troubles.disks import Share, Storage
from lab.waiting import wait_for
from releases import Releases
from servers import Server

HOST, BACKEND_PORT = "shop.test", 9000
SECOND_VIP = "10.79.0.100"
# Some kernels allow 32 MB, which would hold a whole download and hide that its reader is slow.
RECEIVE_BUFFERS = "net.ipv4.tcp_rmem=4096 131072 4194304"


@dataclass(frozen=True)
class Setup:
    """How a scenario's website differs from the plain one. Each side translates this into its own settings."""

    backends: int = 2
    server: Server = Server.BUILT_IN
    backend_keep_alive: bool = False
    backend_names: bool = False
    peer_names: bool = False
    http_checks: bool = False
    sticky: bool = False
    compression: bool = False
    cache_seconds: int | None = None
    static_files: bool = False
    sorry_server: bool = False
    key: tuple[str, ...] = EC_KEY
    stored_certificate: bool = False
    certificate_chain: bool = False
    certificate_on_share: bool = False
    log_on_share: bool = False
    bad_storage: bool = False
    second_network: bool = False
    second_address: bool = False
    connections: int | None = None
    memory_megabytes: int | None = None
    databases: Databases | None = None


class Backend:
    """An application on a machine of its own."""

    def __init__(self, name: str, number: int, folder: Path, setup: Setup) -> None:
        self.name, self.folder, self.setup = name, folder, setup
        self.address = Network.address(number)
        # A single pool of PHP listens on a Unix socket, as Debian's does.
        is_local = setup.server is Server.PHP and setup.backends == 1
        self.endpoint = f"unix:/run/{name}.sock" if is_local else f"{self.address}:{BACKEND_PORT}"
        add_machine(name)
        plug_in(name, f"{self.address}/24")
        self.start()

    def start(self) -> None:
        listen = self.endpoint.removeprefix("unix:")
        command = self.setup.server.command(listen, keep_alive=self.setup.backend_keep_alive)
        environment = os.environ | {"BACKEND_NAME": self.name, "BACKEND_LISTEN": listen}
        self.process = spawn([*launcher(self.name), *command], self.folder / f"{self.name}.log", environment)
        wait_for(f"the start of {self.name}", self.is_listening, interval=0.1)

    def is_listening(self) -> bool:
        return bool(on(self.name, "ss -Hltxn"))

    def wait_for_connections(self, count: int) -> None:
        wait_for(f"{count} connections to {self.name}", lambda: on(self.name, "ss -Htn").count("\n") >= count)

    def deploy(self, asset: str, content: str, age: float = 0) -> None:
        staged, modified = self.folder / f"{self.name}.staged", time.time() - age
        staged.write_text(content)
        os.utime(staged, (modified, modified))
        staged.replace(self.folder / f"{self.name}-{asset}")

    def killed(self) -> Trouble:
        self.process.kill()
        self.process.wait()
        return Trouble(f"death of {self.name}", self.start, lambda: not pids(self.name))

    def stopped(self) -> Trouble:
        stop(self.process)
        return Trouble(f"stop of {self.name}", self.start, lambda: not self.is_listening())

    def frozen(self) -> Trouble:
        return processes.frozen(pids(self.name))

    def in_maintenance(self, is_noticed: Callable[[], bool]) -> Trouble:
        flag = Path(f"/run/{self.name}.maintenance")
        flag.touch()
        return Trouble(f"maintenance of {self.name}", flag.unlink, is_noticed)

    def failing(self) -> Trouble:
        def toggle() -> None:
            send_signal(signal.SIGUSR1, [self.process.pid])

        toggle()
        probe = ["curl", "--silent", "--include", "--noproxy", "*", self.endpoint]
        return Trouble(f"errors of {self.name}", toggle, lambda: " 500 " in run(*probe).stdout)


class Website:
    def __init__(self, setup: Setup, folder: Path, gwnode: Path, *, with_mix: bool) -> None:
        self.setup, self.folder = setup, folder
        self.network = Network(3, RECEIVE_BUFFERS)
        self.machines = [Machine(number, self.network, folder, gwnode) for number in self.network.numbers]
        self.backends = [Backend(f"app{number}", 50 + number, folder, setup) for number in range(1, setup.backends + 1)]
        # Streams have their own backend. Otherwise chance would decide how many of them a backend's trouble hits.
        self.other = Backend("other", 50, folder, Setup())
        if setup.sorry_server:
            self.sorry = Backend("sorry", 49, folder, setup)
        self.databases = self.start_databases() if setup.databases else []
        if setup.static_files:
            self.releases = Releases(folder / "releases")
        self.mix = Mix(folder, [VIP]) if with_mix else None
        if setup.certificate_on_share or setup.log_on_share:
            self.share = Share(folder)
        self.certificate, self.trusted = self.make_certificates()
        if setup.bad_storage:
            self.storage = Storage(folder)
            for machine in self.machines:
                machine.environment = self.storage.environment
        if setup.backend_names or setup.peer_names:
            self.start_name_server()
        if setup.second_network or setup.second_address:
            self.add_second_network()
        if setup.memory_megabytes:
            self.shrink_memory(setup.memory_megabytes)

    def endpoints(self) -> list[str]:
        if self.setup.backend_names:
            return [f"{backend.name}.test:{BACKEND_PORT}" for backend in self.backends]
        return [backend.endpoint for backend in self.backends]

    def make_certificates(self) -> tuple[Certificate, Certificate]:
        """Returns the website's certificate, and the one that clients trust."""
        folder = self.share.path if self.setup.certificate_on_share else self.folder
        root = issuer = None
        if self.setup.certificate_chain:
            usage = ["keyUsage=keyCertSign"]
            root = make_certificate(folder, "root", extensions=usage)
            issuer = make_certificate(folder, "intermediate", extensions=usage, issuer=root)
        leaf = make_certificate(folder, HOST, f"DNS:{HOST}", key=self.setup.key, issuer=issuer)
        if issuer:
            leaf.path.write_text(leaf.path.read_text() + issuer.path.read_text())
        return leaf, root or leaf

    def shortened_chain(self, intermediate_bytes: int) -> Trouble:
        """The file keeps the website's certificate, and only this much of the intermediate."""
        path = self.certificate.path
        whole = path.read_text()
        path.write_text(whole[: whole.rindex("-----BEGIN") + intermediate_bytes])
        return Trouble("shortened chain", lambda: path.write_text(whole), lambda: path.read_text() != whole)

    def start_databases(self) -> list[Database]:
        first, *others = (Database(backend.name, backend.address, self.folder) for backend in self.backends)
        if self.setup.databases is Databases.REPLICATED:
            for replica in others:
                replica.follow(first)
        return [first, *others]

    @staticmethod
    def second_address_of(machine: Machine) -> str:
        return f"10.79.0.{machine.number}"

    def cluster_address(self, machine: Machine) -> str:
        return self.second_address_of(machine) if self.setup.second_network else machine.address

    def add_second_network(self) -> None:
        on(None, "ip link add switch1 up type bridge")
        for machine in self.machines:
            add_cable(None, f"back-{machine}", machine.name, "eth1")
            on(None, f"ip link set back-{machine} up master switch1")
            bring_up(machine.name, "eth1", f"{self.second_address_of(machine)}/24")

    def shrink_memory(self, megabytes: int) -> None:
        processes.show_memory_size(self.folder, megabytes)
        # A small machine has little memory for TCP too.
        buffers = ["net.ipv4.tcp_rmem=4096 65536 131072", "net.ipv4.tcp_wmem=4096 16384 65536"]
        for name in (None, self.other.name, *map(str, self.machines)):
            run(*launcher(name), "sysctl", "-qw", *buffers)

    def start_name_server(self) -> None:
        settings = self.folder / "resolv.conf"
        settings.write_text(f"nameserver {CLIENT}\n")
        on(None, f"mount --bind {settings} /etc/resolv.conf")
        options = ["--no-daemon", "--conf-file=", "--no-resolv", "--no-hosts", "--local=/test/"]
        hosts: list[Backend | Machine] = [*self.backends, *self.machines]
        records = [f"--host-record={host.name}.test,{host.address}" for host in hosts]
        spawn(["dnsmasq", *options, *records], self.folder / "dnsmasq.log")
        wait_for("the name server", lambda: on(None, "ss -Hlun sport = 53"))
