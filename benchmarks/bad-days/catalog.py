"""The scenarios. Each runs unchanged against every side, and is named after its function."""

import math
import os
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import crowds
import errands
from databases import Databases
from day import Day, Scenario
from lab.machines import Machine
from lab.network import CLIENT, VIP, on, pids
from lab.troubles import Trouble, any_of, disks, links, processes, repeated, storms
from servers import WORKERS, Server
from visitors import STREAMS
from website import BACKEND_PORT, HOST, Backend, Setup

Script = Callable[[Day], None]
SCENARIOS: dict[str, Scenario] = {}
PLAIN = Setup()
PATIENCE_SECONDS = 5
CLIENT_PORTS = "tcp dport { 80, 443 }"


def scenario(  # noqa: PLR0913
    group: str,
    setup: Setup = PLAIN,
    *,
    peer: str = "haproxy",
    seconds: float = 10,
    patience: float = PATIENCE_SECONDS,
    is_heavy: bool = False,
) -> Callable[[Script], None]:
    def add(script: Script) -> None:
        name = script.__name__.replace("_", "-")
        SCENARIOS[name] = Scenario(name, name, group, script, setup, (peer,), seconds, patience, is_heavy)

    return add


def with_each_server(
    setup: Setup = PLAIN, *, seconds: float = 10, patience: float = PATIENCE_SECONDS
) -> Callable[[Script], None]:
    """Adds a scenario to the group of each application server, with both peers."""

    def add(script: Script) -> None:
        family = script.__name__.replace("_", "-")
        for server in (Server.PHP, Server.GUNICORN, Server.UWSGI):
            name = f"{server}-{family}"
            own_setup, peers = replace(setup, server=server), ("haproxy", "nginx")
            SCENARIOS[name] = Scenario(
                name, family, server, script, own_setup, peers, seconds, patience, is_heavy=False
            )

    return add


def flood(day: Day, connections: int) -> Trouble:
    return day.load("wrk", "-t1", f"-c{connections}", "-d1h", f"-HHost: {HOST}", f"http://{VIP}/ping")


def hanging_requests(day: Day, connections: int, streams: int, *options: str) -> Trouble:
    counts = [f"-n{connections * streams}", f"-c{connections}", f"-m{streams}"]
    load = day.load("h2load", *counts, *options, f"--connect-to={VIP}", f"https://{HOST}/reports")
    day.website.other.wait_for_connections(2 * STREAMS)
    return load


def switch_off(day: Day) -> list[Trouble]:
    return [links.cut_cable(machine.name) for machine in day.machines]


def blackout(day: Day) -> list[Trouble]:
    """Returns the power losses, with the holder's first."""
    losses = [day.side.powered_off(machine) for machine in (day.holder(), *day.standbys())]
    day.cause(*losses)
    return losses


def spoil_disks(day: Day, trouble: Trouble) -> None:
    """A change makes each side write, and there is time to notice that it cannot."""
    day.cause(trouble)
    day.side.change()
    time.sleep(3)


def snapshot_of(machine: Machine) -> Path:
    return machine.folder / f"{machine}-snapshot"


def take_snapshot(machine: Machine) -> None:
    on(None, f"cp -a {machine.disk} {snapshot_of(machine)}")


def return_to_snapshots(day: Day) -> None:
    losses = blackout(day)
    for machine in day.machines:
        on(None, f"find {machine.disk} -mindepth 1 -delete")
        on(None, f"cp -a {snapshot_of(machine)}/. {machine.disk}")
    day.repair(*losses)


def without_interface(machine: Machine) -> Trouble:
    machine.network.remove_interface(machine.number).wait()
    return Trouble(f"no interface on {machine}", lambda: machine.network.add_interface(machine.number), lambda: True)


def without_address(machine: Machine) -> Trouble:
    on(machine.name, "ip -batch -", "address flush dev eth0\nlink set eth0 down\n")
    repair = f"link set eth0 up\naddress add {machine.address}/24 dev eth0\nroute add default via {CLIENT}\n"
    return Trouble(f"no address on {machine}", lambda: on(machine.name, "ip -batch -", repair), lambda: True)


def open_sessions(day: Day) -> None:
    day.cause_for(1, day.crowd(crowds.sessions(clients=6)))


@scenario("calm")
def calm(_: Day) -> None:
    """Runs without trouble show the scatter."""


@scenario("deaths")
def holder_loses_power(day: Day) -> None:
    day.expect_failover()
    day.cause(day.side.powered_off(day.holder()))


@scenario("deaths")
def proxy_dies(day: Day) -> None:
    day.expect_failover()
    day.cause(day.side.killed(day.holder()))


@scenario("deaths", seconds=5)
def proxy_crashes_and_restarts(day: Day) -> None:
    day.expect_failover()
    day.cause(day.side.crashed(day.holder()))


@scenario("deaths")
def proxy_hangs(day: Day) -> None:
    day.expect_failover()
    day.cause(processes.frozen(day.side.proxy(day.holder())))


@scenario("deaths", seconds=5)
def standby_loses_power(day: Day) -> None:
    day.cause(day.side.powered_off(day.standbys()[0]))


@scenario("deaths")
def holder_is_partitioned(day: Day) -> None:
    day.expect_failover()
    day.cause(links.partition(day.holder().name))


@scenario("deaths")
def majority_is_lost(day: Day) -> None:
    day.cause(*map(day.side.powered_off, day.standbys()))


@scenario("deaths", seconds=30)
def staggered_restarts(day: Day) -> None:
    machines = [day.holder(), *day.standbys()]

    def restart(position: int) -> None:
        time.sleep(4 * position)
        day.side.stopped(machines[position]).repair()

    with ThreadPoolExecutor(len(machines)) as pool:
        list(pool.map(restart, range(len(machines))))


@scenario("lease")
def delay_25ms(day: Day) -> None:
    day.cause(links.delay(day.network, round_trip=0.025))


@scenario("lease")
def delay_50ms(day: Day) -> None:
    day.cause(links.delay(day.network, round_trip=0.05))


@scenario("lease")
def delay_200ms(day: Day) -> None:
    day.cause(links.delay(day.network, round_trip=0.2))


@scenario("lease")
def holder_dies_during_delay(day: Day) -> None:
    day.cause(links.delay(day.network, round_trip=0.05))
    time.sleep(day.seconds / 2)
    day.expect_failover()
    day.cause(day.side.powered_off(day.holder()))


@scenario("lease")
def loss_5_percent(day: Day) -> None:
    day.cause(links.loss(percent=5))


@scenario("lease")
def loss_10_percent(day: Day) -> None:
    day.cause(links.loss(percent=10))


@scenario("lease")
def loss_15_percent(day: Day) -> None:
    day.cause(links.loss(percent=15))


@scenario("lease")
def loss_20_percent(day: Day) -> None:
    day.cause(links.loss(percent=20))


@scenario("lease")
def all_nodes_pause(day: Day) -> None:
    day.cause(*(processes.random_pauses(day.network, machine.number, longest=0.2) for machine in day.machines))


@scenario("lease", seconds=5)
def holder_pauses(day: Day) -> None:
    day.cause(processes.pauses(day.network, day.holder().number, seconds=1.5, interval=10))


@scenario("lease")
def standby_pauses_in_maintenance(day: Day) -> None:
    pausing, stopped = day.standbys()
    day.cause(day.side.stopped(stopped))
    day.cause(processes.pauses(day.network, pausing.number, seconds=1.2, interval=2))


@scenario("lease")
def full_link(day: Day) -> None:
    day.cause(any_of(links.narrow_link(machine.name, megabits=25) for machine in day.machines))
    day.cause(day.crowd(crowds.downloads("/download", clients=32)))


@scenario("lease")
def cpu_quota(day: Day) -> None:
    day.cause(any_of(processes.cpu_quota(machine.name, processors=0.2) for machine in day.machines))
    day.cause(flood(day, connections=32))


@scenario("dependencies", Setup(bad_storage=True))
def slow_disks(day: Day) -> None:
    day.cause(day.website.storage.slow(seconds=0.7), day.backends[0].killed())
    day.side.change()


@scenario("dependencies", Setup(bad_storage=True))
def frozen_disks(day: Day) -> None:
    day.cause(day.website.storage.frozen(), day.backends[0].killed())
    day.side.change()


@scenario("dependencies", Setup(bad_storage=True))
def read_only_disks(day: Day) -> None:
    day.cause(day.website.storage.read_only(), day.backends[0].killed())
    day.side.change()


@scenario("dependencies")
def full_disks(day: Day) -> None:
    day.cause(*(disks.full_disk(machine.disk) for machine in day.machines), day.backends[0].killed())
    day.side.change()


@scenario("dependencies", Setup(stored_certificate=True))
def data_becomes_world_readable(day: Day) -> None:
    day.cause(*(disks.world_readable(machine.disk) for machine in day.machines))


@scenario("dependencies", Setup(backend_names=True, peer_names=True))
def reload_without_dns(day: Day) -> None:
    day.cause(links.firewall(None, "input", "udp dport 53"))
    for machine in day.machines:
        day.side.reload(machine)
        time.sleep(2)


@scenario("dependencies", Setup(backend_names=True, peer_names=True), seconds=15)
def cold_start_without_dns(day: Day) -> None:
    day.cause(links.firewall(None, "input", "udp dport 53"))
    day.cause_for(1, *map(day.side.powered_off, day.machines))


@scenario("dependencies", Setup(certificate_on_share=True, http_checks=True), seconds=15)
def certificate_mount_hangs(day: Day) -> None:
    day.cause(day.website.share.hung())
    time.sleep(3)
    day.cause(day.backends[0].frozen())


@scenario("dependencies", Setup(backends=1, server=Server.PHP, log_on_share=True), peer="nginx")
def log_mount_hangs(day: Day) -> None:
    day.cause(day.website.share.hung())


@scenario("readiness", seconds=15)
def standbys_are_firewalled(day: Day) -> None:
    day.cause(any_of(links.firewall(machine.name, "input", CLIENT_PORTS) for machine in day.standbys()))
    time.sleep(3)
    day.expect_failover()
    day.cause_for(1, day.side.stopped(day.holder()))


@scenario("readiness")
def holder_is_firewalled(day: Day) -> None:
    day.cause(links.firewall(day.holder().name, "input", CLIENT_PORTS))


@scenario("readiness", seconds=15)
def holder_reaches_no_backend(day: Day) -> None:
    day.cause(links.firewall(day.holder().name, "output", f"tcp dport {BACKEND_PORT}", "reject with tcp reset"))


@scenario("readiness", seconds=6)
def address_is_removed(day: Day) -> None:
    day.cause(links.removed_address(day.holder().name, VIP))


@scenario("readiness", seconds=18)
def holder_runs_out_of_descriptors(day: Day) -> None:
    day.cause(processes.without_descriptors(day.side.proxy(day.holder())))


@scenario("readiness", Setup(second_network=True), seconds=18)
def cables_fail_in_turn(day: Day) -> None:
    for _ in day.machines:
        day.expect_failover()
        day.cause_for(day.seconds / len(day.machines), links.cut_cable(day.holder().name))


@scenario("readiness", Setup(second_address=True))
def cable_of_another_address_fails(day: Day) -> None:
    """The visitors use the address whose network keeps working."""
    day.cause(links.cut_cable(day.holder().name, "back", "eth1"))


@scenario("backends", Setup(sticky=True, http_checks=True))
def page_kills_its_worker(day: Day) -> None:
    day.cause(day.crowd(crowds.reloading("/crash", times=1)))


@scenario("backends")
def backend_dies(day: Day) -> None:
    day.cause(day.backends[0].killed())


@scenario("backends", Setup(http_checks=True))
def backend_hangs(day: Day) -> None:
    day.cause(day.backends[0].frozen())


@scenario("backends", Setup(http_checks=True))
def backend_fails_every_request(day: Day) -> None:
    day.cause(day.backends[0].failing())


@scenario("backends", seconds=16)
def backends_fail_in_turn(day: Day) -> None:
    """In a rolling deployment, each backend returns errors while it warms up."""
    first = day.backends[0].failing()
    day.cause(first)
    time.sleep(day.seconds / 2)
    day.repair(first)
    day.cause(day.backends[1].failing())


@scenario("pairs")
def backend_fails_beside_broken_page(day: Day) -> None:
    day.cause(day.backends[0].failing(), day.crowd(crowds.reloading("/broken", times=20)))


@with_each_server(Setup(backends=1, sorry_server=True), seconds=6)
def broken_page(day: Day) -> None:
    day.cause(day.crowd(crowds.reloading("/broken", times=12)))


@with_each_server(Setup(sticky=True, http_checks=True), patience=10)
def slow_endpoint(day: Day) -> None:
    day.cause(day.crowd(crowds.busy("/slow/4", clients=WORKERS - 1)))


@with_each_server(Setup(sorry_server=True), seconds=6)
def maintenance_page(day: Day) -> None:
    day.cause(*(backend.in_maintenance(day.traffic.has_seen_maintenance) for backend in day.backends))


@with_each_server(Setup(sticky=True, http_checks=True))
def pauses(day: Day) -> None:
    for _ in range(math.ceil(day.seconds / 3.4)):
        day.cause_for(2, day.backends[0].frozen())
        time.sleep(1.4)


@with_each_server(Setup(backends=1), seconds=13, patience=30)
def burst(day: Day) -> None:
    day.cause(day.crowd(crowds.burst("/slow/0.2", count=250)))


@with_each_server(Setup(backends=1, http_checks=True), seconds=13, patience=10)
def saturated_pool(day: Day) -> None:
    """Requests wait for about 3 s, which is longer than a health check does."""
    day.cause(day.crowd(crowds.busy("/slow/0.4", clients=8 * WORKERS)))


@with_each_server(Setup(backends=1))
def slow_readers(day: Day) -> None:
    day.cause(day.crowd(crowds.downloads("/download", clients=WORKERS, pause=1)))


@with_each_server(Setup(backends=1))
def slow_uploaders(day: Day) -> None:
    day.cause(day.crowd(crowds.uploads(clients=WORKERS, seconds=0.7 * day.seconds)))


@with_each_server(Setup(backend_keep_alive=True))
def forgetful_firewall(day: Day) -> None:
    day.cause_for(2, day.crowd(crowds.burst("/slow/0.1", count=40)))
    day.cause(any_of(links.forgetful_firewall(backend.name) for backend in day.backends))


@with_each_server()
def rolling_deployment(day: Day) -> None:
    """Nobody drains the backends. The uploads are requests that a proxy must not send twice."""
    day.cause(day.crowd(crowds.uploads(clients=1, seconds=0)))
    for backend in day.backends:
        day.cause_for(2, backend.stopped())
        time.sleep(3)


@scenario("overload", Setup(connections=200))
def idle_connections_fill_the_limit(day: Day) -> None:
    day.cause(day.crowd(crowds.idle_connections(clients=220)))


@scenario("overload", Setup(connections=400))
def another_upstream_hangs(day: Day) -> None:
    day.cause(hanging_requests(day, connections=25, streams=20))


@scenario("overload", Setup(memory_megabytes=256), seconds=8, is_heavy=True)
def stalled_uploads(day: Day) -> None:
    upload = day.website.folder / "upload"
    on(None, f"truncate --size=10M {upload}")
    day.cause(*(processes.oom_killer(machine.name, megabytes=256) for machine in day.machines))
    day.cause(hanging_requests(day, 200, 2, f"--data={upload}"))


@scenario("overload", Setup(key=storms.COSTLY_KEY), seconds=8, is_heavy=True)
def handshake_storm(day: Day) -> None:
    day.cause(day.crowd(crowds.handshakes(clients=750 * len(os.sched_getaffinity(0)))))


@scenario("overload", Setup(key=storms.COSTLY_KEY), is_heavy=True)
def handshakes_beyond_capacity(day: Day) -> None:
    day.cause(day.crowd(crowds.beyond_capacity(storms.handshake((VIP, 443), HOST))))


@scenario("overload", Setup(compression=True), is_heavy=True)
def requests_beyond_capacity(day: Day) -> None:
    (day.website.folder / "page").write_text(storms.costly_page())
    day.cause(day.crowd(crowds.beyond_capacity(storms.request((VIP, 80), HOST, "/page"))))


@scenario("recovery")
def switch_reboots(day: Day) -> None:
    day.cause(links.silent_switch())
    day.cause_for(day.seconds / 2, *switch_off(day))


@scenario("recovery", seconds=2)
def switch_blinks(day: Day) -> None:
    day.cause(*switch_off(day))


@scenario("recovery", seconds=2)
def switch_stalls(day: Day) -> None:
    day.cause(links.silent_switch())


@scenario("recovery", Setup(second_network=True))
def front_switch_reboots(day: Day) -> None:
    day.cause(links.silent_switch())
    day.cause_for(day.seconds / 2, *switch_off(day))


@scenario("recovery", Setup(second_network=True), seconds=5, patience=20)
def front_switch_loses_ports_in_turn(day: Day) -> None:
    """The holder's port is the first to fail, and the first to return. Clients wait for the switch."""
    machines, cuts = [day.holder(), *day.standbys()], []
    for machine in machines:
        cuts.append(links.cut_cable(machine.name))
        day.cause(cuts[-1])
        time.sleep(0.2)
    time.sleep(day.seconds)
    for cut in cuts:
        day.repair(cut)


@scenario("recovery")
def holder_dies_while_uplink_is_down(day: Day) -> None:
    """The router misses the announcements."""
    day.cause(links.filtered("uplink", None, "bridge", "input", "counter drop"), day.side.killed(day.holder()))


@scenario("recovery")
def power_returns_to_standbys_first(day: Day) -> None:
    day.repair(*blackout(day)[1:])


@scenario("recovery", Setup(http_checks=True))
def power_returns_to_backends_last(day: Day) -> None:
    day.cause(*(links.cut_cable(backend.name) for backend in day.backends))
    day.repair(*blackout(day))


@scenario("recovery")
def power_returns_to_switch_last(day: Day) -> None:
    losses = blackout(day)
    day.cause(links.silent_switch())
    day.repair(*losses)


@scenario("recovery", seconds=6)
def services_start_before_addresses(day: Day) -> None:
    day.cause(*map(without_address, day.machines))
    day.cause_for(0, *map(day.side.stopped, day.machines))
    time.sleep(4)


@scenario("recovery", seconds=2)
def networks_restart(day: Day) -> None:
    day.cause(*map(without_address, day.machines))


@scenario("recovery", seconds=2)
def interfaces_are_recreated(day: Day) -> None:
    day.cause(*map(without_interface, day.machines))


@scenario("recovery")
def cold_start_on_full_disks(day: Day) -> None:
    day.cause(*(disks.full_disk(machine.disk) for machine in day.machines))
    time.sleep(2)
    day.repair(*blackout(day))


@scenario("recovery", Setup(bad_storage=True), seconds=20)
def cold_start_on_slow_disks(day: Day) -> None:
    """All virtual machines boot at once from one storage system."""
    day.cause(day.website.storage.slow(seconds=0.7))
    day.side.change()
    day.repair(*blackout(day))


@scenario("recovery", Setup(bad_storage=True), seconds=12)
def cold_start_on_read_only_disks(day: Day) -> None:
    spoil_disks(day, day.website.storage.read_only())
    day.repair(*blackout(day))


@scenario("recovery", Setup(bad_storage=True), seconds=12)
def cold_start_on_frozen_disks(day: Day) -> None:
    spoil_disks(day, day.website.storage.frozen())
    day.repair(*blackout(day))


@scenario("recovery")
def machines_return_to_snapshots(day: Day) -> None:
    """A backup has stopped one machine after the other, so their snapshots differ in age."""
    for machine in day.machines:
        stop = day.side.stopped(machine)
        take_snapshot(machine)
        stop.repair()
        time.sleep(2)
    return_to_snapshots(day)


@scenario("recovery", seconds=14)
def machines_return_to_live_snapshots(day: Day) -> None:
    """A backup pauses one running machine after the other. The first snapshot lacks a change that the others have."""
    for machine in day.machines:
        pause = processes.frozen(pids(machine.name))
        take_snapshot(machine)
        day.cause_for(0.2, pause)
        time.sleep(1)
        if machine is day.machines[0]:
            day.side.change()
        time.sleep(1)
    return_to_snapshots(day)


@scenario("recovery", Setup(http_checks=True, sorry_server=True), seconds=6)
def all_backends_return(day: Day) -> None:
    day.cause(*(backend.failing() for backend in day.backends))


@scenario("recovery", Setup(backend_names=True), seconds=6)
def backends_and_dns_return(day: Day) -> None:
    dns = links.firewall(None, "input", "udp dport 53")
    day.cause(any_of([dns, *(backend.killed() for backend in day.backends)]))


@scenario("recovery", Setup(http_checks=True), seconds=16)
def backends_trade_places_in_blackout(day: Day) -> None:
    """The stored health is the opposite of the truth."""
    day.cause(first := day.backends[0].failing())
    time.sleep(6)
    losses = blackout(day)
    day.cause(day.backends[1].failing())
    day.repair(*losses[1:], first)


@scenario("pairs")
def firewalls_forget_with_standby_down(day: Day) -> None:
    dead, alive = day.standbys()
    day.cause(day.side.powered_off(dead))
    time.sleep(3)
    day.cause(links.forgetful_firewall(alive.name))


@scenario("pairs")
def holder_dies_on_full_disks(day: Day) -> None:
    day.cause(*(disks.full_disk(machine.disk) for machine in day.machines))
    time.sleep(3)
    day.expect_failover()
    day.cause(day.side.powered_off(day.holder()))


@scenario("pairs", Setup(bad_storage=True), seconds=20)
def holder_dies_on_slow_disks(day: Day) -> None:
    day.cause(day.website.storage.slow(seconds=0.7))
    day.side.change()
    time.sleep(4)
    day.expect_failover()
    day.cause(day.side.powered_off(day.holder()))


@scenario("pairs", Setup(bad_storage=True), seconds=12)
def holder_dies_on_read_only_disks(day: Day) -> None:
    spoil_disks(day, day.website.storage.read_only())
    day.expect_failover()
    day.cause(day.side.powered_off(day.holder()))


@scenario("pairs", Setup(bad_storage=True), seconds=12)
def holder_dies_on_frozen_disks(day: Day) -> None:
    spoil_disks(day, day.website.storage.frozen())
    day.expect_failover()
    day.cause(day.side.powered_off(day.holder()))


@scenario("pairs", Setup(bad_storage=True), seconds=12)
def proxy_crashes_on_read_only_disks(day: Day) -> None:
    spoil_disks(day, day.website.storage.read_only())
    day.expect_failover()
    day.cause(day.side.crashed(day.holder()))


@scenario("pairs", Setup(bad_storage=True), seconds=12)
def proxy_crashes_on_frozen_disks(day: Day) -> None:
    spoil_disks(day, day.website.storage.frozen())
    day.expect_failover()
    day.cause(day.side.crashed(day.holder()))


@scenario("pairs", seconds=12)
def holder_dies_in_maintenance(day: Day) -> None:
    day.cause(day.side.stopped(day.standbys()[0]))
    time.sleep(3)
    day.expect_failover()
    day.cause(day.side.powered_off(day.holder()))


@scenario("pairs", Setup(bad_storage=True), seconds=14)
def switch_blinks_on_frozen_disks(day: Day) -> None:
    """The storage is behind the same switch, and takes longer to return."""
    day.cause(day.website.storage.frozen())
    day.side.change()
    day.cause_for(2, *switch_off(day))


@scenario("pairs")
def holder_and_backend_lose_power(day: Day) -> None:
    day.cause(links.cut_cable(day.backends[0].name), day.side.powered_off(day.holder()))


@scenario("pairs", seconds=12)
def proxy_crashes_with_standby_down(day: Day) -> None:
    day.cause(day.side.powered_off(day.standbys()[0]))
    time.sleep(3)
    day.cause(day.side.crashed(day.holder()))


@scenario("pairs", seconds=12)
def reloads_with_standby_down(day: Day) -> None:
    holder, (dead, alive) = day.holder(), day.standbys()
    day.cause(day.side.powered_off(dead))
    time.sleep(3)
    day.side.reload(alive)
    day.side.reload(holder)


@scenario("pairs", seconds=12)
def successor_is_reloaded(day: Day) -> None:
    """A script that reloads the machines in turn reaches the new holder just after the failover."""
    day.cause(day.side.powered_off(day.holder()))
    day.side.reload(day.holder())


@scenario("pairs", seconds=15)
def holder_dies_as_standby_returns(day: Day) -> None:
    day.cause_for(4, day.side.powered_off(day.standbys()[0]))
    time.sleep(0.5)
    day.cause(day.side.powered_off(day.holder()))


@scenario("pairs", Setup(http_checks=True, sorry_server=True), seconds=12)
def standbys_reach_no_backend(day: Day) -> None:
    ours = ", ".join(backend.address for backend in day.backends)
    day.cause(*(links.firewall(machine.name, "output", f"ip daddr {{ {ours} }}") for machine in day.standbys()))


@scenario("pairs", Setup(sorry_server=True), seconds=12)
def backends_reject_standbys(day: Day) -> None:
    """A new allow list has only the gateway from which the backends have had requests."""
    match = f"ip saddr != {day.holder().address} tcp dport {BACKEND_PORT}"
    day.cause(*(links.firewall(backend.name, "input", match, "reject") for backend in day.backends))


@scenario("tcp", Setup(backends=1, databases=Databases.PINGED), seconds=9)
def database_is_full(day: Day) -> None:
    """The server refuses the health checks too, but still serves its sessions."""
    open_sessions(day)
    day.cause(day.website.databases[0].full())


@scenario("tcp", Setup(backends=3, databases=Databases.EQUALS), seconds=7)
def one_of_three_databases_is_full(day: Day) -> None:
    """The full server has the fewest connections, so it looks like the best choice."""
    day.cause(day.website.databases[0].full(), day.crowd(crowds.sessions(clients=60, interval=0.1)))


@scenario("tcp", Setup(databases=Databases.REPLICATED), seconds=8, patience=10)
def primary_stalls(day: Day) -> None:
    """Nobody promotes the replica, so the sessions have nowhere better to go."""
    open_sessions(day)
    day.cause(day.website.databases[0].frozen())


@scenario("tcp", Setup(databases=Databases.REPLICATED), seconds=8)
def primary_restarts(day: Day) -> None:
    restart = day.website.databases[0].stopped()
    day.cause(day.crowd(crowds.sessions(clients=35, interval=0.2)))
    day.cause_for(2.2, restart)


@scenario("rotation", Setup(certificate_chain=True), peer="nginx")
def certificate_file_is_cut_off(day: Day) -> None:
    """A copy is interrupted, and the script reloads the proxy regardless."""
    day.cause(day.website.shortened_chain(intermediate_bytes=300))
    day.side.reload(day.holder())


@scenario("rotation", Setup(certificate_chain=True), peer="nginx")
def certificate_lacks_intermediate(day: Day) -> None:
    """Somebody copies cert.pem in place of fullchain.pem, and notices it before any reload."""
    day.cause(day.website.shortened_chain(intermediate_bytes=0))


@scenario("deployments", Setup(http_checks=True))
def backends_are_drained_in_turn(day: Day) -> None:
    """The script goes on to the next backend as soon as one has warmed up, which is before a check notices that."""
    for backend in day.backends:
        day.side.drain(backend)
        day.cause_for(4, backend.failing())
        day.side.readmit(backend)


@scenario("deployments", Setup(backends=1, cache_seconds=1), peer="nginx", seconds=8)
def rollback_behind_cache(day: Day) -> None:
    """The restored file is older than the cached one. Clients expect it only once that has expired."""
    for release, age in (("bad", 60), ("good", 3600)):
        day.backends[0].deploy("shop.js", release, age)
        day.cause_for(1.5, day.crowd(crowds.repeating(errands.read("/assets/shop.js", release))))
        time.sleep(2.5)


@scenario("deployments", Setup(cache_seconds=300), peer="nginx", seconds=12)
def new_assets_reach_one_backend_first(day: Day) -> None:
    """There are several assets, so that the first request for one of them gets the other backend's 404."""
    names = [f"{number}.js" for number in range(8)]

    def deploy(backend: Backend) -> None:
        for name in names:
            backend.deploy(name, backend.name)

    deploy(day.backends[0])
    complete = threading.Event()
    reads = [errands.read_during_rollout(f"/assets/{name}", complete.is_set) for name in names]
    day.cause(day.crowd(crowds.repeating(*reads)))
    time.sleep(2)
    deploy(day.backends[1])
    complete.set()


@scenario("deployments", Setup(static_files=True), peer="nginx", seconds=8)
def release_link_is_swapped(day: Day) -> None:
    day.cause(day.crowd(crowds.repeating(errands.load_page_and_script)))
    day.cause(repeated("deployments", day.website.releases.deploy, lambda: 1.3))


@scenario("applications", Setup(backends=1), seconds=5)
def upload_is_acknowledged_early(day: Day) -> None:
    """Like many receivers of webhooks, the backend responds before it reads the body."""
    day.cause(day.crowd(crowds.repeating(errands.upload_and_read_back)))


@scenario("applications", Setup(backends=1), seconds=5)
def upload_is_acknowledged_in_pieces(day: Day) -> None:
    """The same backend writes the response's head and body separately, as Python's http.server does."""
    day.cause(day.crowd(crowds.repeating(lambda: errands.upload_and_read_back("streaming-inbox"))))


@scenario("applications", seconds=3)
def http10_response_is_chunked(day: Day) -> None:
    """A handler of Python's http.server sends this if it streams without setting its protocol version."""
    day.cause(day.crowd(crowds.repeating(errands.read("/legacy"))))


@scenario("applications", seconds=3)
def path_has_encoded_file_name(day: Day) -> None:
    """An API takes a file's name as one segment, and a script passes the names that `find .` prints."""
    day.cause(day.crowd(crowds.repeating(errands.read("/files/.%2Freport.pdf"))))


@scenario("applications", seconds=3)
def path_has_backslash(day: Day) -> None:
    """A script on Windows joins a URL like a file name."""
    day.cause(day.crowd(crowds.repeating(errands.read(r"/files/reports\2026.pdf"))))
