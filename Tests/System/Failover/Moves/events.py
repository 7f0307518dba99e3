"""What can happen to a machine of the cluster."""

import enum
import signal

from lab.network import pids
from lab.process import send_signal


class Event(enum.Enum):
    TRANSFER = "transfer"
    DRAIN = "drain"
    STOP = "stop and start"
    KILL = "kill"
    KILL_AND_START = "kill and start at once"
    CRASH = "crash of the machine"
    UPGRADE = "upgrade"
    PAUSE_GATEWAY = "gateway paused"
    PAUSE_ALL = "gateway and guard paused"
    CUT = "cable cut"
    KILL_GUARD = "guard killed"

    @property
    def keeps_the_addresses(self):
        """Whether the machine may keep them, or get them back, before it is mended."""
        return self in (Event.UPGRADE, Event.KILL_AND_START, Event.KILL_GUARD)

    @property
    def is_planned(self):
        return self in (Event.TRANSFER, Event.DRAIN, Event.STOP, Event.UPGRADE)

    @property
    def silences_the_machine(self):
        """Whether clients can hear nothing of it any more."""
        return self in (Event.CRASH, Event.CUT, Event.PAUSE_GATEWAY, Event.PAUSE_ALL)


def cause(event, n, cluster):  # noqa: C901, PLR0911
    """Returns what mends it."""

    def nothing():
        pass

    def start_again():
        cluster.wait_for_end(n)
        cluster.start(n)

    gateway, everything = [cluster.gateways[n]], pids(f"gw{n}")
    match event:
        case Event.TRANSFER:
            cluster.order(1, "leader", "transfer")
            return nothing
        case Event.DRAIN:
            cluster.order(n, "node", "drain", "--yes", f"gw{n}", "--timeout", "0s")
            return lambda: cluster.order(n, "node", "undrain", f"gw{n}")
        case Event.STOP:
            send_signal(signal.SIGTERM, gateway)
            return start_again
        case Event.KILL:
            send_signal(signal.SIGKILL, gateway)
            return start_again
        case Event.KILL_AND_START:
            send_signal(signal.SIGKILL, gateway)
            start_again()
            return nothing
        case Event.CRASH:
            cluster.crash(n)
            return lambda: cluster.reboot(n)
        case Event.UPGRADE:
            cluster.upgrade(n)
            return nothing
        case Event.PAUSE_GATEWAY:
            send_signal(signal.SIGSTOP, gateway)
            return lambda: send_signal(signal.SIGCONT, gateway)
        case Event.PAUSE_ALL:
            send_signal(signal.SIGSTOP, everything)
            return lambda: send_signal(signal.SIGCONT, everything)
        case Event.CUT:
            cluster.network.cable(n, "down").wait()
            return lambda: cluster.network.cable(n, "up").wait()
        case Event.KILL_GUARD:
            send_signal(signal.SIGKILL, [pid for pid in everything if pid not in gateway])
            return nothing
