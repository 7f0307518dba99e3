"""Moves and kills the nodes of a cluster, by dice, while clients ask numbered requests over a rough link.

Each event hits a machine that has addresses, or at times another one. After each, every client has to be answered
again, and the cluster has to be well. All the while history.py is told what was asked, carried out and answered.
"""
import argparse, collections, contextlib, os, random, shutil, socket, sys, tempfile, time

import link
import streams
import testbed
from events import Event, cause
from history import History
from lab.checks import CheckError
from lab.network import enter_namespaces, inside, on
from lab.process import ending_descendants
from load import Load

LOG_LINES = 60
HOLDER_SHARE = 0.8
# With --tls, the link loses nothing in this share of events, so that the time until clients hear of a loss has a limit.
LOSSLESS_SHARE = 0.5
# From the moment at which all machines know all resting connections to the next event.
REST_SECONDS = (0, 0.8)
# A worker looks for what it can tell the others ten times a second, and tells what it finds for the second time.
LOOKS_SECONDS = 0.2
# For which an event waits until each machine has its share of spread addresses, at most.
SHARE_SECONDS = 8


class Tally:
    """What the events did to connections, by event and by whether those rested."""

    def __init__(self):
        self.events = collections.Counter()
        self.kept = collections.Counter()
        self.ended = collections.Counter()
        self.longest = {}

    def note(self, event, before, longest):
        self.events[event] += 1
        for client, connection in before:
            count = self.kept if client.connection == connection else self.ended
            count[event, client.temper.pause is None] += 1
        self.longest[event] = max(self.longest.get(event, (0.0, "")), longest)

    def lines(self):
        yield f"{'event':26} {'times':>5} {'resting connections kept':>26} {'busy ones':>18}  longest answer"
        for event, times in sorted(self.events.items(), key=lambda pair: pair[0].value):
            rows = []
            for rests in (True, False):
                kept, ended = self.kept[event, rests], self.ended[event, rests]
                rows.append(f"{kept} of {kept + ended}")
            seconds, what = self.longest.get(event, (0.0, "of others alone"))
            yield f"{event.value:26} {times:5} {rows[0]:>26} {rows[1]:>18}  {seconds:.2f} s: {what}"


class StreamTally:
    """What the events did to tunnels, by event and by whether those were idle."""

    def __init__(self):
        self.kept, self.all, self.losses = collections.Counter(), collections.Counter(), []
        self.full = collections.Counter()

    def note(self, event, before, rests, said):
        """`rests` is false if idle streams were made to send while their machine could still acknowledge bytes."""
        for stream in before:
            is_idle = rests and stream.owner.pattern is streams.IDLE
            self.all[event, is_idle] += 1
            self.kept[event, is_idle] += not stream.was_reset
            # The last bytes of a tunnel that both ends have closed get only half a second.
            is_complete = stream.client.has_closed and stream.backend.has_closed
            if stream.was_reset and not is_complete and (is_idle or event.is_planned):
                self.losses.append(f"{said}: {stream} should have survived")

    def lines(self):
        yield f"{'event':26} {'idle tunnels kept':>20} {'busy ones':>18}  with full buffers"
        for event in sorted({event for event, _ in self.all}, key=lambda event: event.value):
            idle, busy = (f"{self.kept[event, is_idle]} of {self.all[event, is_idle]}" for is_idle in (True, False))
            yield f"{event.value:26} {idle:>20} {busy:>18}  {self.full[event]:17}"
        yield from self.losses


class Run:
    def __init__(self, options, directory):
        self.options, self.directory = options, directory
        self.dice = random.Random(f"{options.seed} events")
        self.history, self.tally, self.said = History(), Tally(), "at the beginning"
        self.lab = testbed.Lab(f"{options.seed} link", options.buffer_kb << 10 if options.streams or options.tls else None)
        self.load = Load(
            self.history, options.seed, self.make_socket, testbed.CLIENTS,
            testbed.SPREAD_ADDRESSES if options.spread else testbed.ADDRESSES, testbed.PORT, testbed.BACKEND)
        self.streams, self.stream_tally = None, StreamTally()
        if options.streams:
            self.streams = streams.Streams(self.load, options.seed, testbed.CLIENTS, list(self.load.silences))
            self.load.companions.append(self.streams.run)
        additions, self.secure = [streams.configuration()] * options.streams, None
        if options.tls:
            # Only these clients need a package beyond Python's own.
            import secure
            self.secure = secure.Secure(self.load, options.seed, testbed.CLIENTS, directory, options.loss_seconds)
            additions.append(secure.configuration(self.secure.tls))
        self.load.start()
        self.cluster = testbed.Nodes(
            self.lab, directory, os.path.abspath(options.binary),
            testbed.gateway_file(*additions, spreads=options.spread), self.check, timing=options.timing, tls=options.tls)

    @staticmethod
    def make_socket(space, address):
        def make():
            end = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_STREAM)
            end.setblocking(False)
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return end
        return inside(space, make)

    def all(self):
        self.settle()
        for number in range(1, self.options.count + 1):
            self.one(number)
        self.lab.link.become(link.SMOOTH)
        self.settle()
        if self.stream_tally.losses:
            raise CheckError(self.stream_tally.losses[0])
        if self.secure and self.secure.violations:
            raise CheckError(self.secure.violations[0])

    def one(self, number):
        event = self.dice.choice(self.options.only or list(Event))
        is_of_holder = self.dice.random() < HOLDER_SHARE
        rests, waits = self.dice.uniform(*REST_SECONDS), self.dice.random() < 0.7
        quality = link.rough(self.dice)
        if self.secure and self.dice.random() < LOSSLESS_SHARE:
            quality["loss"] = 0
        if self.secure and not quality["loss"]:
            # The limit assumes the short lease. Events with packet loss still meet the previous event's long one.
            self.cluster.wait_out_missing_voters_lease()
        self.lab.link.become(quality)
        began = time.monotonic()
        self.wait_until_known()
        time.sleep(rests)
        n, addresses = self.choose(event, is_of_holder)
        self.said = f"event {number}: {event.value} of gw{n}, which has {' '.join(addresses) or 'no address'}"
        self.load.take_longest()
        before = [(client, client.connection) for client in self.load.clients
                  if client.connection and client.address in addresses]
        tunnels = self.streams.established(addresses) if self.streams else []
        self.stream_tally.full[event] += sum(stream.is_full for stream in tunnels)
        if self.secure:
            self.secure.begin(addresses, is_lossy=quality["loss"] > 0)
        if event.silences_the_machine:
            self.load.fall_silent(addresses)
        with self.streams.moving() if self.streams else contextlib.nullcontext():
            mend = cause(event, n, self.cluster)
            has_successor = addresses and not event.keeps_the_addresses
            if has_successor and waits:
                self.wait_for_successor(n, addresses)
            self.load.ring()
            if has_successor and not waits:
                self.wait_for_successor(n, addresses)
            self.hear()
            mend()
            self.cluster.wait_until_well()
        self.stream_tally.note(event, tunnels, event.is_planned or bool(has_successor and waits), self.said)
        if self.secure:
            self.secure.judge(event, self.said)
        if addresses:
            self.tally.note(event, before, self.load.take_longest())
        else:
            self.tally.events[event] += 1
        self.check()
        print(f"{self.said}: {time.monotonic() - began:.1f} s", flush=True)

    def choose(self, event, is_of_holder):
        """Whom an event hits, and which addresses that machine has."""
        if self.options.spread and self.dice.random() < 0.7:
            self.cluster.wait_for_shares(SHARE_SECONDS)
        holders = self.cluster.wait_until("each address is at one machine", self.cluster.holders)
        those = set(holders.values())
        others = set(self.lab.numbers) - those
        n = self.dice.choice(sorted(those if is_of_holder or not others else others))
        if event is Event.TRANSFER:
            # Whoever is asked for it, this is about the leader, and not about what others were lent.
            n = self.cluster.wait_until("there is a leader", self.cluster.leader)
        return n, [address for address, holder in holders.items() if holder == n]

    def wait_until_known(self):
        """Who loses two machines before one that was away knows the connections again may be left with such that nobody knows.

        A machine tells how many it knows, not which: connections of busy clients that rest for a moment are among them, and
        such that ended a while ago. But one that was away begins with none, and gets those of one worker at once. So when
        there are enough, those of the other workers are there some looks later.
        """
        what = "the other machines know all resting connections"
        try:
            self.cluster.wait_until(what, self.are_known)
            time.sleep(LOOKS_SECONDS)
            self.cluster.wait_until(what, self.are_known)
        except CheckError as failure:
            raise CheckError(f"{failure}; of each machine what it knows, and what rests at the others: {self.knowledge()}")

    def are_known(self):
        return all(known >= resting for known, resting in self.knowledge().values())

    def knowledge(self):
        holders = self.cluster.wait_until("each address is at one machine", self.cluster.holders)
        return {n: (self.cluster.known(n), self.load.resting([a for a, holder in holders.items() if holder != n]))
                for n in self.lab.numbers}

    def settle(self):
        self.cluster.wait_until_well()
        self.load.ring()
        self.hear()

    def wait_for_successor(self, n, addresses):
        def is_there():
            holders = self.cluster.holders()
            return holders and all(holders[address] != n for address in addresses)

        self.cluster.wait_until(f"another machine has {' '.join(addresses)}", is_there, pause=0.01)
        self.load.are_succeeded(addresses)

    def hear(self):
        self.cluster.wait_until("every client is answered", self.load.has_heard, pause=0.01)
        if self.streams:
            self.cluster.wait_until("every stream has arrived or was reset", self.streams.checkpoint(), pause=0.01)

    def check(self):
        if self.history.problems:
            raise CheckError(self.history.problems[0])

    def explain(self, failure):
        print(f"{self.said}: {failure}")
        for problem in self.history.problems[:20]:
            print(f"  {problem}")
        for client in self.load.clients:
            if client.answered != self.load.bell:
                waits = ", ".join(map(str, self.history.open.get(client.connection, ())))
                print(f"  not answered: {client.temper.name}, {client.space}, {client.address}, connection "
                      f"{client.connection}: {waits}")
        for stream in list(self.streams.open.values()) if self.streams else []:
            if stream.client.is_waiting or stream.backend.is_waiting:
                print(f"  waiting: {stream}")
        with open(f"{self.directory}/kernels", "w") as file:
            file.write(f"backends: ss -tanoie\n{on(None, 'ss -tanoie')}\n")
            for space in [*testbed.CLIENTS, *(f"gw{n}" for n in self.lab.numbers)]:
                for command in ("ss -tanoie", "ip neighbour", "nstat -azs", "nft list ruleset"):
                    file.write(f"{space}: {command}\n{on(space, command, check=False)}\n")
        self.lab.link.tell(f"{self.directory}/segments")
        print(f"  all logs, the latest segments of clients, and what the kernels of all machines have, are in {self.directory}")
        print(self.cluster.log_tails(LOG_LINES))

    def summary(self):
        counts = self.history.count()
        return "\n".join([
            *self.tally.lines(),
            *([*self.stream_tally.lines(), f"streams: {dict(self.streams.counts)}"] if self.streams else []),
            *(self.secure.lines() if self.secure else []),
            "requests: " + ", ".join(f"{what} {count}" for what, count in sorted(counts.items())),
            f"refused with: {dict(self.load.refusals)}; connections ended by: {dict(self.load.ends)}; known to nobody else "
            f"when their machine fell silent: {self.load.unknown}",
            f"the link: {self.lab.link.counts()}"])


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n\n")[0])
    parser.add_argument("binary")
    parser.add_argument("--count", type=int, default=12, help="of moves and kills")
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    parser.add_argument("--timing", default="cautious")
    parser.add_argument("--spread", action="store_true", help="the addresses over the machines")
    parser.add_argument("--streams", action="store_true", help="also numbered byte streams through tunnels")
    parser.add_argument("--buffer-kb", type=int, default=128, help="with --streams: of the nodes' sockets, at least 128")
    parser.add_argument("--tls", action="store_true", help="HTTPS, HTTP/2, wss: and TLS clients, and capture their packets")
    parser.add_argument("--loss-seconds", type=float, default=1, help="with --tls: from an event until clients know of a loss")
    parser.add_argument("--only", type=Event, action="append", help=", ".join(event.value for event in Event))
    options = parser.parse_args()
    enter_namespaces(or_skip="random moves")
    print(f"seed {options.seed}", flush=True)
    directory = tempfile.mkdtemp(prefix="gwnode-moves-", dir="/var/tmp")
    began = time.monotonic()
    with ending_descendants():
        run, failure = Run(options, directory), None
        try:
            run.all()
        except CheckError as found:
            failure = found
            run.explain(failure)
        finally:
            run.load.stop()
        print(run.summary())
    if failure:
        only = "".join(f" --only '{event.value}'" for event in options.only or [])
        print(f"FAILED: {failure}; again: Tests/run --binary {options.binary} {'tls-' * options.tls}moves -- "
              f"--seed {options.seed} --count {options.count} "
              f"--timing {options.timing}{' --spread' if options.spread else ''}"
              f"{f' --streams --buffer-kb {options.buffer_kb}' if options.streams else ''}{only}")
        return 1
    shutil.rmtree(directory)
    print(f"seed {options.seed}: {options.count} moves and kills in {time.monotonic() - began:.0f} s, nothing lost, "
          "doubled or mixed up")
    return 0


if __name__ == "__main__":
    sys.exit(main())
