"""What can happen to a machine of the cluster."""

import enum
import signal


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

    gateway, everything = [cluster.gateways[n]], cluster.everything(n)
    match event:
        case Event.TRANSFER:
            cluster.order(cluster.lab.numbers[0], "leader", "transfer")
            return nothing
        case Event.DRAIN:
            cluster.order(n, "node", "drain", f"m{n}")
            return lambda: cluster.order(n, "node", "undrain", f"m{n}")
        case Event.STOP:
            cluster.signal(signal.SIGTERM, gateway)
            return start_again
        case Event.KILL:
            cluster.signal(signal.SIGKILL, gateway)
            return start_again
        case Event.KILL_AND_START:
            cluster.signal(signal.SIGKILL, gateway)
            start_again()
            return nothing
        case Event.CRASH:
            cluster.crash(n)
            return lambda: cluster.reboot(n)
        case Event.UPGRADE:
            cluster.upgrade(n)
            return nothing
        case Event.PAUSE_GATEWAY:
            cluster.signal(signal.SIGSTOP, gateway)
            return lambda: cluster.signal(signal.SIGCONT, gateway)
        case Event.PAUSE_ALL:
            cluster.signal(signal.SIGSTOP, everything)
            return lambda: cluster.signal(signal.SIGCONT, everything)
        case Event.CUT:
            cluster.lab.cable(n, "down").wait()
            return lambda: cluster.lab.cable(n, "up").wait()
        case Event.KILL_GUARD:
            cluster.signal(signal.SIGKILL, [pid for pid in everything if pid not in gateway])
            return nothing
