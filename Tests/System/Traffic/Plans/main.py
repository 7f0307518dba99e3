"""The quotas of two plans stay exact through a crash, restarts, steps of the clock and resets. Argument: the binary."""

import json
import sys
import tempfile
from pathlib import Path

from gateway import PLANS, QUOTAS, Gateway
from lab.checks import check
from lab.waiting import wait_for

# The leader admits this many requests just before it is killed, so it may not have reported them.
LAST_REQUESTS = 5


def leader_and_followers(gateway: Gateway) -> list[int]:
    def agreed_leader() -> int | None:
        leader, *others = {json.loads(gateway.get(node, "/v1/leader")).get("leader") for node in gateway.processes}
        return leader if leader in gateway.processes and not others else None

    leader = wait_for("a leader", agreed_leader, ignoring=(OSError,))
    return [leader, *(node for node in gateway.processes if node != leader)]


def use_plans(gateway: Gateway, when: str) -> None:
    gateway.send(*PLANS)
    gateway.wait_for_counts(when)


def crash_leader(gateway: Gateway) -> None:
    leader, *_ = leader_and_followers(gateway)
    for _ in range(LAST_REQUESTS):
        gateway.admits(leader, "carol")
    gateway.kill(leader)
    gateway.send("acme", "bob")
    leader_and_followers(gateway)
    gateway.send("acme", "bob")
    gateway.start(leader)
    gateway.wait_until_connected()

    def agreed_count() -> int | None:
        count, *others = {gateway.shown(node)["carol"] for node in gateway.nodes}
        return None if others else count

    lost = gateway.used["carol"] - wait_for("equal counts", agreed_count, ignoring=(OSError,))
    check(f"the crash loses {lost} of the leader's last {LAST_REQUESTS} requests", holds=0 <= lost <= LAST_REQUESTS)
    gateway.used["carol"] -= lost
    use_plans(gateway, "after the leader's crash and return")
    gateway.check_reports("bob")


def restart_all(gateway: Gateway) -> None:
    gateway.stop(*gateway.nodes)
    gateway.start(*gateway.nodes)
    gateway.wait_until_connected()


def step_clocks(gateway: Gateway) -> None:
    leader, follower, _ = leader_and_followers(gateway)
    for role, node in [("the leader", leader), ("a follower", follower)]:
        for hours in (1, 0, -1, 0):
            gateway.set_clock(node, hours)
            use_plans(gateway, f"with the clock of {role} at {hours:+} h")
    gateway.check_reports("acme")


def exhaust(gateway: Gateway, consumer: str) -> None:
    gateway.exhaust(consumer)
    used, quota = gateway.used[consumer], QUOTAS[PLANS[consumer]]
    check(f"{consumer} gets {used} requests of a quota of {quota}", holds=used == quota)


def reset(gateway: Gateway, node: int) -> None:
    wait_for("a reset", lambda: gateway.run("limits", "acme", "--reset", "paid", via=[node])[0] == 0)
    gateway.used["acme"] = 0


def reset_on_follower(gateway: Gateway) -> None:
    reset(gateway, leader_and_followers(gateway)[1])
    gateway.wait_for_counts("after a reset")
    gateway.check_reports("acme")
    exhaust(gateway, "acme")
    gateway.wait_for_counts("with the new quota used")


def reset_without_node(gateway: Gateway) -> None:
    _, follower, absent = leader_and_followers(gateway)
    gateway.stop(absent)
    check("a stopped node leaves a checkpoint", holds=(gateway.folder / f"data{absent}/rate-limits").exists())
    # The clock is behind that of the first reset, which must not make this one look older.
    gateway.set_clock(follower, -1)
    reset(gateway, follower)
    gateway.set_clock(follower, 0)
    gateway.wait_for_counts("after a reset without one node")
    gateway.send("acme")
    gateway.start(absent)
    gateway.wait_until_connected()
    gateway.wait_for_counts("after its return with the old checkpoint")
    gateway.check_reports("acme")
    exhaust(gateway, "acme")
    gateway.wait_for_counts("at the end")


def scenario(gateway: Gateway) -> None:
    gateway.start(*gateway.nodes)
    gateway.wait_until_connected()
    gateway.add_consumers()
    use_plans(gateway, "at first")
    crash_leader(gateway)
    restart_all(gateway)
    use_plans(gateway, "after a restart of all nodes")
    gateway.check_reports("carol")
    step_clocks(gateway)
    for consumer in PLANS:
        exhaust(gateway, consumer)
    gateway.wait_for_counts("with all quotas used")
    reset_on_follower(gateway)
    reset_without_node(gateway)


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="gwnode-plans-") as name, Gateway(sys.argv[1], Path(name)) as gateway:
        try:
            scenario(gateway)
        except Exception:
            print(gateway.log_tails())
            raise


if __name__ == "__main__":
    main()
