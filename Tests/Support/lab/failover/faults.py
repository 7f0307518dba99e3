"""Random faults in a row, from a seed: after each the cluster has to be well, with nothing left behind.

The seed is printed, and a failed check prints how to have the same faults again; what
the machine does meanwhile is not part of it, and so may differ. Each fault hits a random machine, the holder of the address
or another. While a fault lasts, `gwnode status` has to name it. Checked after each: every node finds all well; one machine
has the address, and only its gate is open; every machine runs one gateway and one guard; none of their descriptors or memory
grew beyond what they needed in the first 25 faults. All the while no two machines may answer for the address at one time. A
machine that crashed forgets its addresses and gate, as machines do; all others have to clean up by themselves. The last line
is one JSON object; exit 1 when a check failed.
"""
import collections, json, os, random, re, shutil, signal, socket, sys, tempfile, time

from lab.failover import side
from lab.failover.clients import one_round
from lab.failover.gwnode import Gwnode
from lab.failover.observer import NoSingleOwner, Observer
from lab.network import VIP, Network, addresses_of, inside, on
from lab.process import expect_signal, run, send_signal
from lab.waiting import WaitError, wait_for

# What stays as it is until it is repaired, and the words that `gwnode status` then has beside the machine's name.
LASTING = {
    "kill": "unreachable", "stop_gateway": "unreachable", "stop_all": "unreachable", "link_down": "unreachable",
    "host_crash": "unreachable", "disk_full": "full; free some space", "large_packets_lost": "large ",
    "interface_gone": "unreachable", "port_taken": "8080"}
FAULTS = side.FAULTS + [
    "guard_killed", "guard_stopped", "packet_loss", "disk_full", "large_packets_lost", "interface_gone", "port_taken"]
RESTARTS = ["kill", "graceful"]
# The holder keeps the address.
STAYING = ["guard_stopped", "packet_loss", "disk_full", "large_packets_lost"]
# Below 64 MB of room `gwnode status` says that a disk is nearly full.
DISK = "160m"
LARGE = "x" * 16_000
SPARE_DESCRIPTORS = 16
MEMORY_FACTOR = 1.5
# Faults after which it is known what the processes need.
WARM_UP = 25
# Longer than a connection may rest: what a paused machine still has of connections that ended elsewhere stays so long.
LIMIT_SECONDS = 90


class Cluster(Gwnode):
    """With faults that no other side has, and without help to machines that did not crash."""

    def start(self, n):
        disk = self.disk(n)
        if not os.path.ismount(disk):
            os.makedirs(disk, exist_ok=True)
            run("mount", "-t", "tmpfs", "-o", f"size={DISK}", "tmpfs", disk)
        super().start(n)

    def disk(self, n):
        return f"{self.directory}/data{n}"

    def fill_disk(self, n):
        room = os.statvfs(self.disk(n))
        with open(f"{self.disk(n)}/others", "wb") as file:
            os.posix_fallocate(file.fileno(), 0, room.f_bavail * room.f_frsize)

    def bring_out(self, fault, n):
        """Does what shows a fault that nobody notices by itself."""
        if fault == "port_taken":
            self.processes.pop(n)[0].wait()
            self.other_program = inside(f"gw{n}", lambda: socket.create_server(("0.0.0.0", 8080)))
            self.start(n)
        elif fault == "large_packets_lost":
            admin = self.cluster.admin(self.neighbour(n))
            run("timeout", "5", self.binary, "keys", "put", "large", LARGE, "--admin", admin, check=False)

    def neighbour(self, n):
        return self.lab.numbers[n % 3]

    def inject(self, fault, n):
        guards = [pid for pid in self.everything(n) if pid not in self.serving(n)]
        if fault == "guard_killed":
            return lambda: send_signal(signal.SIGKILL, guards)
        if fault == "guard_stopped":
            return lambda: send_signal(signal.SIGSTOP, guards)
        if fault == "packet_loss":
            return lambda: self.lab.block(n, "numgen random mod 100 < 20")
        if fault == "large_packets_lost":
            return lambda: self.lab.block(n, f"{self.talk} meta length > 1000")
        if fault == "disk_full":
            return lambda: self.fill_disk(n)
        if fault == "interface_gone":
            # The gateway replaces a guard whose interface is gone.
            for pid in guards:
                expect_signal(signal.SIGKILL, pid)
            return lambda: self.lab.remove_interface(n)
        if fault == "port_taken":
            return lambda: self.terminate(n)
        return super().inject(fault, n)

    def repair(self, fault, n):
        send_signal(signal.SIGCONT, self.everything(n))
        if fault == "host_crash":
            self.reboot(n)
        elif fault == "port_taken":
            self.other_program.close()
        elif fault == "interface_gone":
            self.lab.add_interface(n)
        elif fault == "disk_full":
            os.remove(f"{self.disk(n)}/others")
        elif fault in RESTARTS:
            for process in self.processes.pop(n):
                process.wait()
            self.start(n)
        self.lab.cable(n, "up").wait()
        self.lab.unblock()

    def is_named(self, fault, n):
        """Whether the status of another machine comes to have it."""
        try:
            return wait_for(fault, lambda: self.names(fault, n), LIMIT_SECONDS, interval=0.1)
        except WaitError:
            return False

    def names(self, fault, n):
        status = self.cluster.execute("status", "--format", "json", via=[self.neighbour(n)])
        problems = json.loads(status.stdout or "{}").get("problems", [])
        return any(
            re.search(rf"\b(gw|node ){n}\b", problem["what"]) and LASTING[fault] in problem["what"] for problem in problems)

    def complaint(self, base):
        """What is not as it should be, None when all is."""
        for n in self.lab.numbers:
            if not self.is_healthy(n):
                return f"machine {n} does not find all well"
        holders = [n for n in self.lab.numbers if VIP in addresses_of(f"gw{n}")]
        if len(holders) != 1:
            return f"machines {holders} have the address"
        for n in self.lab.numbers:
            left = {name for name in ("alive4", "held4") if self.elements(n, name)}
            if left != ({"alive4"} if n in holders else set()):
                return f"machine {n}: sets with elements: {sorted(left)}"
            pids = self.everything(n)
            if len(pids) != 2:
                return f"machine {n} runs {len(pids)} processes"
            for role, (descriptors, kilobytes) in self.uses(n):
                most = base.get(role)
                if most and descriptors > most[0] + SPARE_DESCRIPTORS:
                    return f"machine {n}: {role} has {descriptors} descriptors, {most[0]} at the beginning"
                if most and kilobytes > most[1] * MEMORY_FACTOR:
                    return f"machine {n}: {role} uses {kilobytes} KiB, {most[1]} at the beginning"
        return None

    def elements(self, n, name):
        text = on(f"gw{n}", f"nft -j list set netdev gwnode-eth0 {name}", check=False)
        return [entry["set"].get("elem") for entry in json.loads(text)["nftables"] if "set" in entry][0] if text else None

    def uses(self, n):
        return [("gateway" if pid in self.serving(n) else "guard", usage(pid)) for pid in self.everything(n)]

    def usage(self, most):
        """Of each role, the most on any machine and in `most`: descriptors and KiB."""
        for n in self.lab.numbers:
            for role, use in self.uses(n):
                most = most | {role: tuple(map(max, most.get(role, (0, 0)), use))}
        return most


def usage(pid):
    try:
        with open(f"/proc/{pid}/smaps_rollup") as file:
            own = next(int(line.split()[1]) for line in file if line.startswith("Pss_Anon:"))
        return len(os.listdir(f"/proc/{pid}/fd")), own
    except (FileNotFoundError, ProcessLookupError):
        return 0, 0


def await_health(cluster, base):
    try:
        wait_for("health", lambda: not cluster.complaint(base), LIMIT_SECONDS, interval=0.1)
    except WaitError as error:
        return cluster.complaint(base) or str(error)
    return None


def parse_arguments(parser):
    parser.add_argument("--faults", type=int, default=500)
    parser.add_argument("--seed", type=int, default=random.randrange(1_000_000))
    parser.add_argument("--only", action="append", choices=FAULTS, metavar="FAULT")
    parser.add_argument("--timing", default="lan")
    return parser.parse_args()


def main(options, context):
    """Returns the exit code. The printed JSON object starts with the members of `context`."""
    directory = tempfile.mkdtemp(prefix="gwnode-faults-", dir="/var/tmp")
    lab = Network()
    backend = side.start_backend(options.gwnode)
    print(f"seed {options.seed}", flush=True)
    dice, counts, began = random.Random(options.seed), collections.Counter(), time.monotonic()
    cluster, complaint, doubles, base = None, None, 0, {}
    try:
        observer = Observer(lab)
        cluster = Cluster(lab, directory, "ours", options.timing, options.gwnode)
        complaint = await_health(cluster, {})
        for number in range(1, options.faults + 1):
            if complaint:
                break
            fault, n = dice.choice(options.only or FAULTS), dice.choice(lab.numbers)
            try:
                owner = observer.find_owner()
            except NoSingleOwner as state:
                complaint = f"all is well, but to clients there is {state}"
                break
            moves = n == owner and fault not in STAYING
            result = one_round(observer, cluster.inject(fault, n), owner if moves else None, 12 if moves else 1.5)
            doubles += result["two"]
            cluster.bring_out(fault, n)
            if fault in LASTING and not cluster.is_named(fault, n):
                complaint = f"status does not name {fault} of machine {n}"
                break
            cluster.repair(fault, n)
            complaint = await_health(cluster, {} if number <= WARM_UP else base)
            if number <= WARM_UP:
                base = cluster.usage(base)
            counts[fault] += 1
            role = "holder" if n == owner else "follower"
            if complaint or result["two"]:
                print(f"{number}: {fault} of the {role}, machine {n}: two owners {result['two']:.0f} ms; {complaint}",
                      flush=True)
            elif number % 50 == 0:
                print(f"{number} faults", flush=True)
        cluster.cluster.check_exits()
        last = cluster.usage({})
    finally:
        if cluster:
            cluster.stop()
        backend.kill()
        if complaint or sys.exc_info()[0]:
            print(f"{complaint}; the logs are in {directory}; again: Tests/run faults -- --timing {options.timing} "
                  f"--seed {options.seed} --faults {sum(counts.values())}")
        else:
            shutil.rmtree(directory, ignore_errors=True)
    print(json.dumps({
        **context, "timing": options.timing, "seed": options.seed,
        "faults": dict(sorted(counts.items())), "total": sum(counts.values()), "two_owners_ms": round(doubles),
        "failed": complaint, "descriptors_and_kib_before": base, "descriptors_and_kib_after": last,
        "seconds": round(time.monotonic() - began)}))
    return 1 if complaint or doubles else 0
