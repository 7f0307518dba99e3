"""What runs on the machines, and what happens to it."""
import signal, subprocess, sys

from lab.failover.observer import NoSingleOwner
from lab.network import CLIENT, VIP, on, pids
from lab.process import send_signal
from lab.waiting import wait_for

HTTPS_PORT, TCP_PORT, TLS_PORT, ECHO_PORT = 8443, 7000, 7443, 9003
# Of the backends, beside the client. The first one alone is enough for most.
BACKEND_PORTS = [9001, 9002]
FAULTS = ["kill", "stop_gateway", "stop_all", "transfer", "graceful", "link_down", "port_blocked", "host_crash"]
# How often it is started until one machine has the address.
START_ATTEMPTS = 5


def start_backend(gwnode, port=BACKEND_PORTS[0]):
    return subprocess.Popen([gwnode, "demo-backend", "--listen", f"{CLIENT}:{port}", "--name", "b"],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


class Side:
    """What runs on the machines. `processes[n]` are those of machine n that serve, in the order of their start."""

    def __init__(self, lab, directory):
        self.lab, self.directory, self.processes = lab, directory, {}
        for n in lab.numbers:
            self.start(n)

    def everything(self, n):
        """All processes on a machine."""
        return pids(f"gw{n}")

    def inject(self, fault, n):
        serving, everything = self.serving(n), self.everything(n)

        if fault == "kill":
            return lambda: send_signal(signal.SIGKILL, serving)
        if fault == "stop_gateway":
            return lambda: send_signal(signal.SIGSTOP, serving)
        if fault == "stop_all":
            return lambda: send_signal(signal.SIGSTOP, everything)
        if fault == "transfer":
            return lambda: self.transfer(n)
        if fault == "graceful":
            return lambda: self.terminate(n)
        if fault == "link_down":
            return lambda: self.lab.cable(n, "down")
        if fault == "port_blocked":
            return lambda: self.lab.block(n, self.talk)

        def crash():
            # A machine that dies says nothing more, as one whose processes end does: its kernel would close connections.
            self.lab.cable(n, "down").wait()
            send_signal(signal.SIGKILL, everything)
        return crash

    def repair(self, fault, n):
        send_signal(signal.SIGCONT, self.everything(n))
        if fault in ("kill", "graceful", "host_crash") or (fault == "transfer" and self.transfer_ends):
            self.reboot(n)
        self.lab.cable(n, "up").wait()
        self.lab.unblock()
        self.settle()

    def reboot(self, n):
        for process in self.processes.pop(n, []):
            process.wait()
        wait_for("the end of all processes", lambda: not self.everything(n), 40, interval=0.01)
        on(f"gw{n}", f"ip address del {VIP}/32 dev eth0", check=False)
        on(f"gw{n}", "nft flush ruleset")
        self.start(n)

    def stop(self):
        for n in self.lab.numbers:
            send_signal(signal.SIGKILL, self.everything(n))
            for process in self.processes.pop(n, []):
                process.wait()
            on(f"gw{n}", f"ip address del {VIP}/32 dev eth0", check=False)
            on(f"gw{n}", "nft flush ruleset")

    def begin_anew(self, observer):
        """Ends all and starts it again, until one machine has the address."""
        for _ in range(START_ATTEMPTS):
            self.stop()
            for n in self.lab.numbers:
                self.start(n)
            self.settle()
            try:
                return observer.find_owner()
            except NoSingleOwner:
                pass
        sys.exit(f"{self.name} was started {START_ATTEMPTS} times and never had one owner of the address")
