"""The machines, their clients behind a rough link, and the cluster."""
import contextlib, json, re, signal
from pathlib import Path

from lab.checks import CheckError
from lab.cluster import Cluster
from lab.failover.observer import Observer
from lab.network import CLIENT, CLIENT6, SWITCH, VIP, Network, add_cable, add_machine, bring_up, on, pids, plug_in
from lab.process import send_signal, wait_for_exit
from lab.waiting import WaitError, wait_for
from link import Link

BACKEND = (CLIENT, 9002)
PORT = 8080
ADDRESSES = [VIP, "fd78::100"]
# More than there are machines: one has two.
SPREAD_ADDRESSES = [*ADDRESSES, "10.78.0.101", "fd78::101"]
# The network namespaces of clients, by what their TCP does not do.
CLIENTS = {"usual": None, "stampless": "tcp_timestamps", "sackless": "tcp_sack", "scaleless": "tcp_window_scaling"}
# After an upgrade, the old process may keep a half-closed tunnel of a dead machine for over a minute.
LIMIT_SECONDS = 100


class DualStackNetwork(Network):
    def __init__(self, count, *sysctls):
        super().__init__(count, *sysctls)
        bring_up(None, SWITCH, f"{CLIENT6}/64")
        self.observers = {address: Observer(self, address) for address in SPREAD_ADDRESSES}

    def add(self, n):
        super().add(n)
        bring_up(f"gw{n}", "eth0", f"fd78::{n}/64")

    def holders(self, addresses):
        """Of each address the machines that answer for it. A previous holder still has it on its interface."""
        return {address: sorted(self.observers[address].holders(0.003)) for address in addresses}


class Lab(DualStackNetwork):
    """Clients have machines of their own on a second switch. A rough link leads from there to the machines."""

    def __init__(self, seed, buffer_bytes=None):
        """`buffer_bytes` limits each buffer of the machines' sockets."""
        limits = [f"net.ipv4.tcp_rmem=4096 131072 {buffer_bytes}", f"net.ipv4.tcp_wmem=4096 16384 {buffer_bytes}"]
        super().__init__(3, *(limits if buffer_bytes else []))
        # The backend's address is on one switch alone; nobody is to be told of another way to it.
        on(None, "sysctl -qw net.ipv4.conf.all.arp_ignore=1")
        on(None, "ip link add switch1 up type bridge")
        for switch, end in ((SWITCH, "near"), ("switch1", "far")):
            add_cable(None, f"{end}0", None, f"{end}1")
            on(None, f"ip link set {end}0 master {switch} up")
            on(None, f"ip link set {end}1 addrgenmode none up")
        for number, (name, lacking) in enumerate(CLIENTS.items(), 231):
            add_machine(name, *([f"net.ipv4.{lacking}=0"] if lacking else []))
            # Segments, not heaps of them: each is lost or overtaken by itself.
            plug_in(name, f"{self.address(number)}/24", f"fd78::{number}/64", switch="switch1", options="gso_max_segs 1")
        self.link = Link("near1", "far1", seed)


def gateway_file(*additions, spreads=False):
    """Each of `additions` extends the lists of the file."""
    gateway = {"virtualAddresses": SPREAD_ADDRESSES if spreads else ADDRESSES, "spreadVirtualAddresses": spreads,
               "listeners": [{"name": "web", "port": PORT}], "routes": [{"path": "/", "upstream": "app"}],
               "upstreams": [{"name": "app", "backends": [{"address": f"{BACKEND[0]}:{BACKEND[1]}"}]}]}
    for addition in additions:
        for key, entries in addition.items():
            gateway[key] += entries
    return gateway


class Nodes(Cluster):
    """A node on each machine, each with its own copy of the program, as an upgrade replaces it."""

    def __init__(self, lab, directory, binary, gateway, check=lambda: None, founder=None, **settings):
        """`check` raises when there is nothing more to wait for. `founder` is another binary to start with.
        `settings` are those of `configure`."""
        super().__init__(binary, Path(directory), network=lab)
        self.spreads, self.check = gateway.get("spreadVirtualAddresses"), check
        self.addresses = gateway["virtualAddresses"]
        # The gateway's pid on each machine, which an upgrade changes.
        self.gateways = {}
        self.write("gateway.json5", gateway)
        self.configure([None] * len(lab.numbers), **{"timing": "cautious", "logLevel": "debug", "workers": 2} | settings)
        for n in self.nodes:
            self.install(n, program=founder)
        self.start(*self.nodes)

    def wait_until(self, what, condition, pause=0.1, seconds=LIMIT_SECONDS):
        """Most conditions start several programs for each look."""
        return wait_for(what, lambda: condition() or self.check(), seconds, interval=pause)

    def start(self, *nodes, binary=None):
        super().start(*nodes, binary=binary)
        self.gateways |= {n: self.processes[n].pid for n in nodes}

    def order(self, n, *words):
        """Until it is carried out."""
        self.wait_until(f"gw{n}: gwnode {' '.join(words)}", lambda: self.run(*words, via=[n])[0] == 0)

    def upgrade(self, n):
        self.install(n)
        self.check_output("upgrade", via=[n])
        self.gateways[n] = json.loads(self.get(n, "/v1/node"))["pid"]

    def known(self, n):
        """With how many connections of other machines a machine could try to go on now."""
        return int(re.search(rb"^gwnode_client_connections_known (\d+)$", self.get(n, "/metrics"), re.MULTILINE)[1])

    def wait_for_end(self, n):
        """Of the gateway, which this process has started, or inherited from the one that it replaced."""
        wait_for_exit(self.gateways.pop(n))

    def crash(self, n):
        """Nothing leaves the machine any more, and nothing of it is left."""
        self.network.cable(n, "down").wait()
        send_signal(signal.SIGKILL, pids(f"gw{n}"))
        self.wait_for_end(n)
        self.wait_until(f"gw{n} runs nothing any more", lambda: not pids(f"gw{n}"))

    def reboot(self, n):
        self.network.replace(n)
        self.start(n)

    def leader(self):
        """None while it is not known."""
        answer = self.execute("status", "--format", "json", via=[1])
        return json.loads(answer.stdout)["leader"] if answer.stdout else None

    def holders(self):
        """The machine that alone has an address, of each of them: one for all where they are not spread. None while that is
        not so."""
        found = self.network.holders(self.addresses)
        if any(len(machines) != 1 for machines in found.values()):
            return None
        holders = {address: machine for address, (machine,) in found.items()}
        return holders if self.spreads or len(set(holders.values())) == 1 else None

    def wait_for_shares(self, seconds):
        """Until every machine has an address. Who lost some does not get others for a while, and longer from time to time."""
        with contextlib.suppress(WaitError):
            self.wait_until("shares", lambda: set((self.holders() or {}).values()) == set(self.nodes), seconds=seconds)

    def complaint(self):
        """What is not as it should be, None when all is."""
        for n in self.nodes:
            answer = self.execute("status", via=[n])
            if answer.returncode:
                return f"gw{n} does not find all well: {answer.stdout}{answer.stderr}"
            if (count := len(pids(f"gw{n}"))) != 2:
                return f"gw{n} runs {count} processes, not a gateway and a guard"
        return None if self.holders() else f"the addresses are on {self.network.holders(self.addresses)}"

    def wait_until_well(self):
        try:
            self.wait_until("all is well", lambda: self.complaint() is None)
        except CheckError as failure:
            raise CheckError(f"{failure}; {self.complaint() or 'now all is well'}") from None
