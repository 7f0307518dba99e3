"""Crashes the gateway and the guard of a stripped binary, and looks for their reports. Argument: the binary."""

import contextlib
import ctypes
import errno
import json
import os
import re
import select
import signal
import socket
import subprocess
import sys
import tempfile
from datetime import datetime
from pathlib import Path

from lab import ROOT
from lab.checks import check
from lab.cluster import Cluster
from lab.machines import Machine
from lab.network import VIP, Network, enter_namespaces, launcher, on
from lab.ports import free_ports
from lab.process import expect_signal, run, send_signal
from lab.waiting import TIMEOUT, wait_for

NETLINK_NETFILTER = 12


def reports(machine):
    return (machine.data / "crashes").read_text().splitlines()


def warnings(machine):
    return [problem["what"] for problem in machine.status()["problems"] if "crashed" in problem["what"]]


def events(machine):
    listed = map(json.loads, machine.execute("events", "--format", "json").stdout.splitlines())
    return [event["text"] for event in listed if event["kind"] == "node-crashed"]


def counts(machine):
    path = next(machine.disk.rglob("*.sock"))
    page = on(None, f"curl -sf --unix-socket {path} http://localhost/metrics")
    return {name: int(count) for name, count in re.findall(r'gwnode_crashes_total{process="(\w+)"} (\d+)', page)}


def crash(machine):
    """The signal goes to the main thread, because any thread could take one that is sent to the process."""
    pid = machine.gateway
    expect_signal(signal.SIGILL, pid)
    ctypes.CDLL(None).tgkill(pid, pid, signal.SIGILL)
    machine.wait_for_end()
    machine.exits.check()


def slow_sockets_close_after_the_guards_channel(machine):
    """The kernel closes descriptors from the highest to the lowest."""
    process = Path(f"/proc/{machine.gateway}")

    def descriptors(table, inode_column, is_wanted=bool):
        rows = [line.split() for line in (process / "net" / table).read_text().splitlines()[1:]]
        sockets = {f"socket:[{row[inode_column]}]" for row in rows if is_wanted(row)}
        return [int(link.name) for link in (process / "fd").iterdir() if link.readlink().name in sockets]

    def netfilter_sockets():
        found = descriptors("netlink", 9, lambda row: int(row[1]) == NETLINK_NETFILTER)
        return found if len(found) > 1 else None

    def channels():
        return descriptors("unix", 6, lambda row: int(row[4]) == socket.SOCK_SEQPACKET)

    # Other descriptors come and go while they are listed.
    slow = wait_for("the netfilter sockets", netfilter_sockets, ignoring=(FileNotFoundError,))
    slow += wait_for("a packet socket", lambda: descriptors("packet", 8), ignoring=(FileNotFoundError,))
    to_guard = wait_for("the guard's channels", channels, ignoring=(FileNotFoundError,))
    check("no slow socket delays the guard's notice", holds=max(slow) < min(to_guard))


def the_next_start_shows_a_crash(machine):
    check("a new node counts no crashes", holds=counts(machine) == {"gateway": 0, "guard": 0})
    crash(machine)
    machine.start()
    check("the first scrape counts the crash", holds=counts(machine) == {"gateway": 1, "guard": 0})
    summary = f"the gateway crashed with SIGILL from pid {os.getpid()} in thread gwnode"
    wait_for("the warning", lambda: warnings(machine) == [f"gw1: {summary}"])
    wait_for("the event", lambda: events(machine) == [f"on gw1, {summary}"])


def the_report_resolves_to_a_line(machine, symbols):
    for source in (machine.data / "crashes", machine.exits.log):
        resolved = run(ROOT / "packaging/symbols/resolve", symbols, text=source.read_text()).stdout
        check(f"{source.name} resolves to a line", holds=bool(re.search(r"RunCommand\.swift:[1-9]", resolved)))
    of_another_build = reports(machine)[0].replace("build ID ", "build ID 00")
    refusal = run(ROOT / "packaging/symbols/resolve", symbols, text=of_another_build, check=False)
    check("another build's symbols are refused", holds=refusal.returncode == 1 and ".swift" not in refusal.stdout)


def a_running_node_shows_the_crash_of_its_guard(machine):
    machine.exits.check()
    send_signal(signal.SIGSEGV, [machine.exits.newest_guard])
    wait_for("the count", lambda: counts(machine) == {"gateway": 1, "guard": 1})
    wait_for("one event for each crash", lambda: len(events(machine)) == 2)
    (machine.data / "crashes").unlink()
    wait_for("the end of the warning", lambda: not warnings(machine))


def the_report_has_the_format_of_the_log(machine):
    machine.node_file.write_text(machine.node_file.read_text().replace("cluster:", 'logFormat: "json", cluster:', 1))
    machine.stop()
    machine.start()
    crash(machine)
    lines = [json.loads(line) for line in machine.exits.log.read_text().splitlines() if line.startswith("{")]
    [line] = [line for line in lines if line.get("event") == "crashed"]
    milliseconds = round(datetime.fromisoformat(line["time"]).timestamp() * 1000)
    check("the log and the file agree", holds=reports(machine) == [f"{milliseconds} {line['message']}"])


def a_crash_loop_does_not_fill_the_disk(machine):
    report = f"{reports(machine)[0]}\n"
    (machine.data / "crashes").write_text(report * (1 + 65536 // len(report)))
    machine.start()
    crash(machine)
    check("a full file is truncated", holds=len(reports(machine)) == 1)


def a_torn_line_does_not_hide_the_next_report(machine):
    (machine.data / "crashes").write_text("1700000000000 the gatew")
    machine.start()
    crash(machine)
    check("the report has a line of its own", holds=len(reports(machine)) == 2)


def a_blocked_log_does_not_lose_the_report(machine):
    _, log = os.pipe2(os.O_NONBLOCK)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(log, bytes(4096))
    os.set_blocking(log, True)
    gateway = subprocess.Popen([*launcher(machine.name), machine.program, "run", machine.node_file], stderr=log)
    wait_for("the start", machine.status)
    gateway.send_signal(signal.SIGBUS)
    check("the process ends with its signal", holds=gateway.wait(TIMEOUT) == -signal.SIGBUS)
    check("the file has the report", holds="SIGBUS" in reports(machine)[-1])


def a_tcp_stream_does_not_look_complete_after_a_kill(folder):
    """On loopback, no gate can hide the FIN of a killed process."""
    (folder / "tcp").mkdir()
    [port] = free_ports(1)
    with socket.create_server(("127.0.0.1", 0)) as backend, Cluster(sys.argv[1], folder / "tcp") as cluster:
        upstream = {"name": "db", "backends": [f"127.0.0.1:{backend.getsockname()[1]}"], "health": {"type": "none"}}
        listener = {"name": "db", "port": port, "forwardTo": "db"}
        cluster.write("gateway.json5", {"listeners": [listener], "upstreams": [upstream]})
        cluster.configure([{"db": f"127.0.0.1:{port}"}])
        cluster.start(1)
        client = wait_for("the listener", lambda: socket.create_connection(("127.0.0.1", port)), ignoring=(OSError,))
        connection, _ = backend.accept()
        connection.sendall(b"x")
        check("the stream is relayed", holds=client.recv(1) == b"x")
        cluster.kill(1)
        select.select([client], [], [], TIMEOUT)
        check(
            "the client gets a reset", holds=client.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) == errno.ECONNRESET
        )


def main():
    enter_namespaces(or_skip="crashes")
    folder = Path(tempfile.mkdtemp(dir="/run"))
    run("strip", "--strip-unneeded", "-o", folder / "gwnode", sys.argv[1])
    symbols = run(ROOT / "packaging/symbols/build", sys.argv[1], folder).stdout.strip()
    machine = Machine(1, Network(1), folder, folder / "gwnode")
    machine.set_up("init", "--address", VIP, "--timing", "cautious")

    slow_sockets_close_after_the_guards_channel(machine)
    the_next_start_shows_a_crash(machine)
    the_report_resolves_to_a_line(machine, symbols)
    a_running_node_shows_the_crash_of_its_guard(machine)
    the_report_has_the_format_of_the_log(machine)
    a_crash_loop_does_not_fill_the_disk(machine)
    a_torn_line_does_not_hide_the_next_report(machine)
    a_blocked_log_does_not_lose_the_report(machine)
    machine.exits.check()
    a_tcp_stream_does_not_look_complete_after_a_kill(folder)


if __name__ == "__main__":
    main()
