"""The sections of a run. Each command prints, as its last line, a JSON object that has a list of samples by name."""

from dataclasses import dataclass

Samples = dict[str, list[float]]


@dataclass(frozen=True)
class Command:
    words: str
    rounds: int
    seconds: int | None = None

    def arguments(self, *, is_smoke: bool) -> list[str]:
        rounds, seconds = (1, 1) if is_smoke else (self.rounds, self.seconds)
        duration = ["--seconds", str(seconds)] if self.seconds else []
        return [*f"benchmarks/{self.words}".split(), "--rounds", str(rounds), *duration]


def each(option: str, values: str) -> str:
    return " ".join(f"--{option} {value}" for value in values.split())


SCENARIOS = "cpu64 tls h2 grpc newconn handshake body1m tls1m static1k tcp64 tcp_newconn tcp1m"
EVENTS = "transfer kill host_crash"
FAULTS = each("fault", f"{EVENTS} stop_all port_blocked")

# The rounds are chosen so that a whole run takes less than half an hour on two cores.
SECTIONS = {
    "targets": [Command("proxy/run website tls_plain plain_floor", 11, 2)],
    "requests": [Command(f"proxy/run {SCENARIOS}", 5, 2)],
    "cache": [Command("cache/run", 5, 1)],
    "php": [Command("fastcgi/run", 5, 2)],
    "latency": [Command("proxy/run latency", 5, 1)],
    "memory": [Command("proxy/run memory", 3)],
    "policies": [Command(f"policies/run {each('only', 'log edits limit key basic jwt session routes')}", 7, 1)],
    "failover": [
        Command(f"failover/run {each('side', 'lan fast')} {FAULTS}", 5),
        Command(f"failover/run --side lan --machines 2 {each('fault', EVENTS)}", 5),
    ],
    "keepalived": [
        Command(f"failover/run --side 1 {FAULTS}", 3),
        Command(f"failover/run {each('side', '0.1 0.01')} {FAULTS}", 5),
    ],
    "connections": [Command("failover/connections", 3)],
    "mix": [Command(f"failover/mix {each('event', EVENTS)}", 3)],
    "moves": [Command("failover/delays", 3, 1)],
    "rate-limits": [Command("rate-limits/run", 3, 4)],
    "changes": [Command("changes/run", 20)],
    "routes": [Command("routes/run", 5)],
    "idle": [Command(f"idle/run {each('only', 'cluster backends keepalived')}", 3, 2)],
}
