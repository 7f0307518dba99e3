"""A Redis primary and its replica swap roles, which leaves their connections open."""

import contextlib
import shutil
import socket
from pathlib import Path

from example import SERVERS, VIRTUAL_ADDRESS, Example, output_of, wait_until_closed
from lab.checks import check, skip
from lab.process import spawn, stop
from lab.waiting import TIMEOUT, wait_for

PASSWORD = "correct-horse"


def run(binary: str, folder: Path) -> None:
    if not shutil.which("redis-server"):
        skip("example redis", "redis-server is not installed; `make deps` does it")
        return
    example = Example("redis", binary, folder)
    port, (first, second, _) = example.ports[6379], SERVERS

    def ask(host: str, *command: object) -> str:
        return output_of("redis-cli", "--no-auth-warning", "-a", PASSWORD, "-h", host, "-p", port, *command) or ""

    def leads_to(server: str) -> bool:
        return ask(VIRTUAL_ADDRESS, "config", "get", "bind").endswith(server)

    def open_session() -> socket.socket | None:
        with contextlib.suppress(OSError):
            connection = socket.create_connection((VIRTUAL_ADDRESS, port), TIMEOUT)
            connection.sendall(f"AUTH {PASSWORD}\r\n".encode())
            return connection if connection.recv(100) == b"+OK\r\n" else None
        return None

    options = f"--port {port} --requirepass {PASSWORD} --masterauth {PASSWORD} --repl-diskless-sync-delay 0"
    servers = [
        spawn(
            f"redis-server --bind {host} --dbfilename {host}.rdb {options} {role}".split(), folder / f"redis-{host}.log"
        )
        for host, role in [(first, ""), (second, f"--replicaof {first} {port}")]
    ]
    with example.running({"redis": PASSWORD}):
        wait_for("a write through the gateway", lambda: ask(VIRTUAL_ADDRESS, "set", "color", "red") == "OK")
        example.wait_for_backend("redis", second, selected=False, reason="unexpected reply")
        wait_for("the replica's copy", lambda: ask(second, "get", "color") == "red")
        session = wait_for("a session", open_session)

        ask(second, "replicaof", "no", "one")
        ask(first, "replicaof", second, port)
        wait_until_closed(session)
        wait_for("the new primary", lambda: leads_to(second))
        wait_for("a write to the new primary", lambda: ask(VIRTUAL_ADDRESS, "set", "color", "blue") == "OK")
        check("Redis: clients reconnect to the new primary", holds=ask(second, "get", "color") == "blue")
        check("Redis: no log has the password", holds=PASSWORD not in example.cluster.log_tails(10_000))
    stop(*servers)
