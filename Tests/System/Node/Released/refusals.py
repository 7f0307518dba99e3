"""A node that has a process from before the previous release is not upgraded in place, and keeps serving.

No test runs such a program, so this one gives the previous release a lower version number.
"""

import contextlib
import re
import signal
from pathlib import Path

from lab.checks import check
from lab.network import Network
from lab.process import run, send_signal, wait_for_exit
from lab.waiting import TIMEOUT, wait_for
from testbed import BODY, Backend, Nodes, connect, wait_until_served

OLDER = "0.3.0"


def renumbered(program: str, folder: Path) -> str:
    version = run(program, "--version").stdout.split()[1]
    copy = folder / "gwnode-renumbered"
    copy.write_bytes(Path(program).read_bytes().replace(f"{version}\0".encode(), f"{OLDER}\0".encode()))
    copy.chmod(0o755)
    check(f"the copy calls itself {OLDER}", holds=run(copy, "--version").stdout.split()[1] == OLDER)
    return str(copy)


def expect_refusal(cluster: Nodes, program: str, remedy: str) -> None:
    pid = cluster.pid(1)
    cluster.install(1, program=program)
    status, output = cluster.run("upgrade", binary=program)
    check(f"the refusal says '{remedy}': {output}", holds=status == 1 and remedy in output)
    wait_until_served()
    check("the old process keeps serving", holds=cluster.pid(1) == pid)


def replace_guard(cluster: Nodes) -> None:
    """The gateway starts the next guard from its own program."""

    def guards() -> list[str]:
        return re.findall(r"guard: pid (\d+) runs", (cluster.folder / "gw1.log").read_text())

    former = guards()[-1]
    send_signal(signal.SIGKILL, [int(former)])
    wait_for("a new guard", lambda: guards()[-1] != former)
    wait_until_served()


def run_all(cluster: Nodes, new: str, old: str) -> None:
    older = renumbered(old, cluster.folder)
    cluster.wait_until_connected()
    cluster.restart_with(1, older)
    wait_until_served()
    first = cluster.pid(1)
    expect_refusal(cluster, new, "upgrade all nodes to")

    # The virtual address would leave with the guard, and take this connection along.
    with contextlib.closing(connect(Network.address(1))) as connection:
        connection.request("GET", "/held")
        check("the backend has the request", holds=Backend.is_holding.wait(TIMEOUT))
        cluster.hand_over_to(1, old)
        expect_refusal(cluster, new, f"still has version {OLDER}: drain the node, then restart it once")
        replace_guard(cluster)
        expect_refusal(cluster, new, f"process {first} of version {OLDER}")
        Backend.may_respond.set()
        check("the replaced process finishes its request", holds=connection.getresponse().read() == BODY)
    wait_for_exit(first)
    cluster.hand_over_to(1, new)
    expect_refusal(cluster, older, "hands over only to")
