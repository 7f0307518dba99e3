"""Three nodes change from the released program to this one, back, and up again. Nothing may be lost on the way."""

import lzma
import shutil
import sys
import tempfile
from pathlib import Path

from cluster import Cluster, Failed


def unpacked(program: str, directory: str) -> str:
    """The program itself, where it is packed."""
    if not program.endswith(".xz"):
        return program
    path = Path(directory) / "gwnode-released"
    with lzma.open(program) as packed, path.open("wb") as file:
        shutil.copyfileobj(packed, file)
    path.chmod(0o755)
    return str(path)


def done(what: str) -> None:
    print(f"ok: {what}", flush=True)


def check(what: str, *, holds: bool) -> None:
    if not holds:
        raise Failed(what)
    done(what)


def change(cluster: Cluster, program: str, number: int) -> None:
    """One more route and one more key, asked for with `program`."""
    cluster.write_gateway_file("next.json5", routes=number)
    cluster.ask(program, "config", "apply", "next.json5")
    cluster.ask(program, "keys", "put", f"turn/{number}", str(number))
    cluster.wait_until_equal()


def roll(cluster: Cluster, to: str, numbers: range) -> None:
    """Replaces the program of one node after the other, with a change by each program in between."""
    former = cluster.programs[1]
    for node, number in zip((3, 2, 1), numbers, strict=True):
        cluster.stop(node)
        cluster.start(node, to)
        cluster.wait_until_whole()
        change(cluster, to if number % 2 else former, number)


def main(new: str, released: str) -> None:
    with tempfile.TemporaryDirectory(prefix="gwnode-released-") as directory:
        old = unpacked(released, directory)
        cluster = Cluster(directory, timing="cautious")
        try:
            for node in (1, 2, 3):
                cluster.start(node, old)
            cluster.wait_until_whole()
            roll(cluster, new, range(1, 4))
            done("the released program and this one run side by side, and all nodes have the same state")
            roll(cluster, old, range(4, 7))
            done("the nodes go back to the released program with all that was agreed on since")

            for node in (3, 2):
                cluster.stop(node)
                cluster.start(node, new)
            cluster.wait_until_whole()
            cluster.write_gateway_file("next.json5", routes=8)
            message = ("config", "apply", "next.json5", "--message", "why")
            status, output = cluster.run(new, *message)
            check(
                "what the released program has no place for is refused, and its node is named",
                holds=status == 1 and "gw1" in output,
            )
            check("the feature level stays", holds=cluster.level() == 1)

            cluster.stop(1)
            cluster.start(1, new)
            cluster.wait_until_whole()
            cluster.wait("no older node in the status of gw1", lambda: "olderMembers" not in cluster.status(1))
            cluster.ask(new, *message)
            cluster.wait_until_equal()
            check("with the last node the change is taken, and the feature level has risen", holds=cluster.level() == 2)
            for number in range(1, 7):
                check(f"key {number} is there", holds=cluster.ask(new, "keys", "get", f"turn/{number}") == str(number))
            unread = [line for line in cluster.logs() if "can not be read" in line or "cannot read" in line]
            check(f"no node skipped anything {unread[:1]}", holds=not unread)
        except Failed as failure:
            sys.exit(f"FAILED: {failure}\n{cluster.ends_of_logs()}")
        finally:
            cluster.end()


main(sys.argv[1], sys.argv[2])
