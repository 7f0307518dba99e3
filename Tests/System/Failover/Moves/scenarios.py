"""What happens to the cluster under the mix. Each scenario records the periods in which clients may fail."""

import contextlib
import enum
import itertools
import time

from events import Event, cause
from lab.checks import CheckError
from lab.mix.excuses import Cause
from lab.mix.results import time_of_day
from lab.network import on

BACK_TO_BACK_SHARE = 0.3
PAUSE_SECONDS = (0.05, 0.7)
# A busy machine can prolong a pause. One that exceeds its range by more than this proves nothing, and is repeated.
PAUSE_SLACK_SECONDS = 0.1
# A pause has no effect later than this: the default `pauseTolerance` and the probes that follow it.
PAUSE_EFFECT_SECONDS = 3
# An owner that is cut off has lost its grant after this time, and is then observed for as long again.
GRANT_SECONDS = 1.5
# A ban outlasts the time in which an owner would blame its firewall.
BAN_SECONDS = 2
# The example of nft(8) for a host that accepts only its own addresses.
LOCAL_ONLY_FIREWALL = """table inet local-only {
    chain prerouting {
        type filter hook prerouting priority 0
        fib daddr . iif type != { local, broadcast, multicast } drop
    }
}
"""


class Paused(enum.StrEnum):
    HOLDER = "holder"
    FOLLOWERS = "followers"
    SWITCH = "switch"


def cause_of(fault):
    """Names a fault that hits a holder, or a pause that may exceed `pauseTolerance`, as the table of excuses does."""
    if fault in (Paused.FOLLOWERS, Paused.SWITCH):
        return Cause.NO_QUORUM
    return Cause.HOLDER_KILLED if fault in (Event.KILL, Event.KILL_AND_START) else Cause.HOLDER_SILENT


class Scenarios:
    def __init__(self, cluster, mix, watch, dice, *, forwards):
        """Unless the cluster `forwards`, a planned move may end all but quick requests and migrating connections."""
        self.cluster, self.site, self.mix, self.watch = cluster, cluster.network, mix, watch
        self.dice, self.forwards = dice, forwards

    def say(self, text):
        print(f"{time_of_day(time.monotonic())} {text}", flush=True)

    def holders(self):
        return list(self.cluster.wait_until("one holder for each address", self.cluster.holders, pause=0.01).values())

    def holder(self):
        """With spread addresses, this is one of the holders."""
        return self.dice.choice(self.holders())

    def settle(self):
        self.cluster.wait_until_well()
        self.mix.wait_until_served()

    def transfer(self, successor=None, *, may_be_refused=False):
        """Returns the previous leader. A node that has just returned is refused until it reaches the backends."""
        leader = self.cluster.wait_until("a leader", self.cluster.leader)
        successor = successor or self.dice.choice([n for n in self.cluster.nodes if n != leader])
        self.say(f"transfer from gw{leader} to gw{successor}")
        command = ("leader", "transfer", "--to", f"gw{successor}")
        with self.planned_move():
            if may_be_refused:
                self.cluster.order(leader, *command)
            else:
                self.cluster.check_output(*command, via=[leader])
            self.cluster.wait_until("the move", lambda: self.cluster.spreads or self.holder() != leader, pause=0.01)
        self.site.forget_path_mtu()
        return leader

    def planned_move(self):
        return contextlib.nullcontext() if self.forwards else self.mix.excuses.during(Cause.MOVE_WITHOUT_FORWARDING)

    def calm(self, seconds):
        time.sleep(seconds)

    def transfers(self, count):
        for _ in range(count):
            self.transfer()
            if self.dice.random() > BACK_TO_BACK_SHARE:
                time.sleep(self.dice.uniform(0.2, 2))

    def returns(self, count):
        """The address returns while its guard still relays SYNs to the other node, which by then owns connections."""
        for _ in range(count):
            first = self.transfer()
            time.sleep(0.4)
            self.transfer(first)
            time.sleep(1)

    def flushes(self, count):
        """A firewall reload removes the tables of a holder that forwards."""
        # Added during a move, the qdisc would drop packets for a moment.
        if "clsact" not in on(f"gw{self.holder()}", "tc qdisc show dev eth0"):
            raise CheckError("the holder has no clsact qdisc before the move")
        for _ in range(count):
            self.transfer()
            n = self.holder()
            self.cluster.wait_until("the tc filter", lambda n=n: on(f"gw{n}", "tc filter show dev eth0 egress"))
            for _ in range(3):
                on(f"gw{n}", "nft flush ruleset")
                self.cluster.wait_until("the repair", lambda n=n: "fwd to" in on(f"gw{n}", "nft list ruleset"))
                self.mix.wait_until_served()

    def transfer_to_owner(self):
        """Returns the previous holder, once it reports its connections and all clients have been served again."""
        n = self.transfer()
        self.cluster.wait_until("an owner", lambda: f"gw{n} still serves" in self.cluster.execute("status").stdout)
        self.mix.wait_until_served()
        return n

    def bans(self, count):
        """The previous holder's firewall drops packets only after others have passed, as for a banned client."""
        for _ in range(count):
            n = self.transfer_to_owner()
            on(f"gw{n}", "nft -f -", LOCAL_ONLY_FIREWALL)
            time.sleep(BAN_SECONDS)
            status = self.cluster.execute("status").stdout
            on(f"gw{n}", "nft delete table inet local-only")
            if "does not forward" in status:
                raise CheckError(status)
            self.settle()

    def killed_owners(self, count):
        """A FIN would pass for the end of a TCP tunnel's stream."""
        for _ in range(count):
            n = self.transfer_to_owner()
            with self.mix.excuses.during(Cause.HOLDER_KILLED):
                cause(Event.KILL, n, self.cluster)()
            self.settle()

    def reloads(self, count):
        """The previous holder and the new one take turns. Their new processes know neither paths nor owners."""
        for is_owner in itertools.islice(itertools.cycle([True, False]), count):
            previous = self.transfer()
            if self.dice.random() < 0.5:
                self.mix.wait_until_served()
            n = previous if is_owner else self.cluster.wait_until("a leader", self.cluster.leader)
            self.say(f"reload of gw{n}")
            self.cluster.upgrade(n)
            self.settle()

    def filtered_owners(self, count):
        """The previous holder's firewall drops its clients' packets. They must not hang, and `status` must say why."""
        for _ in range(count):
            n = self.cluster.wait_until("a leader", self.cluster.leader)
            on(f"gw{n}", "nft -f -", LOCAL_ONLY_FIREWALL)
            filtered = self.mix.excuses.begin(Cause.OWNER_FILTERED)
            self.transfer()
            reason = f"gw{n} does not forward connections, because its firewall drops"
            self.cluster.wait_until(reason, lambda reason=reason: reason in self.cluster.execute("status").stdout)
            filtered.end()
            self.mix.wait_until_served()
            on(f"gw{n}", "nft delete table inet local-only")
            cause(Event.STOP, n, self.cluster)()
            self.settle()

    def restarts(self, count):
        """Each round restarts all nodes. It takes the holder whenever it can, so that most restarts move addresses."""
        for _ in range(count):
            waiting = list(self.cluster.nodes)
            while waiting:
                n = holder if (holder := self.holder()) in waiting else waiting[0]
                waiting.remove(n)
                self.say(f"restart of gw{n}")
                with self.planned_move(), self.mix.excuses.during(Cause.DRAIN_OR_STOP):
                    cause(Event.STOP, n, self.cluster)()
                self.settle()

    def drain_and_switch_off(self, *options):
        n = self.holder()
        self.say(" ".join(["drain", f"gw{n}", *options]))
        with (
            self.planned_move(),
            self.mix.excuses.during(Cause.DRAIN_OR_STOP) if "--timeout" in options else contextlib.nullcontext(),
        ):
            self.say(self.cluster.check_output("node", "drain", "--yes", f"gw{n}", *options))
        self.cluster.crash(n)
        time.sleep(1)
        self.cluster.reboot(n)
        self.cluster.order(n, "node", "undrain", f"gw{n}")
        self.settle()

    def drains(self, count):
        for _ in range(count):
            self.drain_and_switch_off("--timeout", "0s")

    def waiting_drains(self, count):
        for _ in range(count):
            self.drain_and_switch_off()

    def pause(self, paused, seconds):
        holder = self.holder()
        followers = [n for n in self.cluster.nodes if n != holder]
        nodes = {Paused.HOLDER: [holder], Paused.FOLLOWERS: followers, Paused.SWITCH: self.cluster.nodes}[paused]
        self.say(f"pause of the {paused} for {seconds:.2f} s; gw{holder} holds")
        return self.site.pause(nodes, seconds, only_switch=paused is Paused.SWITCH)

    def pauses(self, count):
        prolonged = 0
        for paused in itertools.islice(itertools.cycle(Paused), count):
            term, began = self.term(), time.monotonic()
            while (took := self.pause(paused, self.dice.uniform(*PAUSE_SECONDS))) > PAUSE_SECONDS[
                1
            ] + PAUSE_SLACK_SECONDS:
                self.say(f"it took {took:.2f} s, and does not count")
                prolonged += 1
                if prolonged > 2 + count // 10:
                    raise CheckError("this machine is too busy for pauses of a given length")
                with self.mix.excuses.during(cause_of(paused), time.monotonic() - took):
                    time.sleep(PAUSE_EFFECT_SECONDS)
                self.settle()
            self.settle()
            # A lender and its successor are two holders in turn, even within one term.
            if self.term() > term + 1 or self.cluster.spreads:
                self.mix.excuses.begin(Cause.TWO_MOVES_IN_PAUSE, began).end()
            # TCP's backoff would add up pauses that follow each other closely.
            time.sleep(took + self.dice.uniform(0.2, 0.6))

    def term(self):
        return max(self.cluster.status(n).get("term", 0) for n in self.cluster.nodes)

    def partition(self, n):
        """The machine loses the other nodes, but still reaches clients and backends."""
        self.site.block(n, "meta l4proto { tcp, udp } th dport 8101").wait()

    def check_silence(self, n):
        time.sleep(2 * GRANT_SECONDS)
        if (seconds := self.watch.seconds_since_data(n)) < GRANT_SECONDS:
            raise CheckError(f"gw{n} still sent data {2 * GRANT_SECONDS - seconds:.2f} s after it was cut off")

    def cut_offs(self, count):
        for _ in range(count):
            # Streams that the last round has cut are open again after this time.
            time.sleep(1)
            n = self.transfer(may_be_refused=True)
            time.sleep(0.5)
            self.cluster.wait_until("data from the previous holder", lambda n=n: self.watch.seconds_since_data(n) < 0.3)
            self.say(f"partition of gw{n}")
            self.mix.excuses.begin(Cause.HOLDER_SILENT).end()
            self.partition(n)
            self.check_silence(n)
            self.site.unblock()
            self.settle()

    def random_events(self, count):
        """Half of the faults follow a transfer at once, so that they hit a cluster with two owners."""
        faults = [Event.KILL, Event.KILL_AND_START, Event.CRASH, Event.CUT, Event.PAUSE_GATEWAY, "partition", *Paused]
        # A node that has held an address may have connections until it is restarted.
        previous, owners = None, set()
        for _ in range(count):
            owners.update(self.holders())
            if previous is None and self.dice.random() < 0.5:
                previous = self.transfer(may_be_refused=True)
                time.sleep(self.dice.choice([0, self.dice.random()]))
                continue
            n = self.dice.choice([previous or self.holder(), self.holder(), self.dice.choice(self.cluster.nodes)])
            fault = self.dice.choice(faults)
            hits_clients = n in owners or isinstance(fault, Paused)
            with self.mix.excuses.during(cause_of(fault) if hits_clients else Cause.TOLERATED_FAULT):
                self.cause_fault(fault, n, self.dice.uniform(0.05, 2))
                self.settle()
            if fault in (Event.KILL, Event.KILL_AND_START, Event.CRASH):
                owners.discard(n)
            previous = None
            if problems := self.watch.problems():
                raise CheckError(problems[0])

    def cause_fault(self, fault, n, seconds):
        if isinstance(fault, Paused):
            self.pause(fault, seconds)
            return
        self.say(f"gw{n}, for {seconds:.2f} s: {getattr(fault, 'value', fault)}")
        if isinstance(fault, Event):
            mend = cause(fault, n, self.cluster)
        else:
            self.partition(n)
            mend = self.site.unblock
        time.sleep(seconds)
        mend()
