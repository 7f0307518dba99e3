"""Redis stands for the TCP services, whose clients keep their sessions."""

import enum
import socket
from pathlib import Path

from lab.network import launcher, on
from lab.process import run, spawn, stop
from lab.troubles import Trouble, processes
from lab.waiting import wait_for

DATABASE_PORT = 6379


class Databases(enum.Enum):
    """How the servers are used and checked. Each value is the check's command and the reply that it expects."""

    EQUALS = ("", "")
    PINGED = ("PING", "+PONG")
    REPLICATED = ("INFO replication", "role:master")


class Database:
    def __init__(self, machine: str, address: str, folder: Path) -> None:
        self.machine, self.address, self.folder = machine, address, folder
        self.endpoint = f"{address}:{DATABASE_PORT}"
        self.start()

    def start(self) -> None:
        options = ["--bind", self.address, "--protected-mode", "no", "--dbfilename", f"{self.machine}.rdb"]
        log = self.folder / f"{self.machine}-redis.log"
        self.process = spawn([*launcher(self.machine), "redis-server", *options], log)
        wait_for(f"the start of Redis on {self.machine}", self.is_listening, interval=0.1)

    def is_listening(self) -> bool:
        return bool(on(self.machine, f"ss -Hltn sport = {DATABASE_PORT}"))

    def ask(self, *words: str) -> str:
        return run("redis-cli", "-h", self.address, *words, check=False).stdout

    def follow(self, primary: "Database") -> None:
        self.ask("REPLICAOF", primary.address, str(DATABASE_PORT))

    def stopped(self) -> Trouble:
        stop(self.process)
        return Trouble(f"stop of Redis on {self.machine}", self.start, lambda: not self.is_listening())

    def frozen(self) -> Trouble:
        return processes.frozen([self.process.pid])

    def full(self) -> Trouble:
        """Open sessions continue, while new clients get an error message."""
        # The connection stays open, because a full server would not admit another one for the repair.
        connection = socket.create_connection((self.address, DATABASE_PORT))

        def set_limit(clients: int) -> None:
            connection.sendall(b"CONFIG SET maxclients %d\r\n" % clients)
            connection.recv(1024)

        def repair() -> None:
            with connection:
                set_limit(1000)

        set_limit(1)
        return Trouble(f"full Redis on {self.machine}", repair, lambda: "PONG" not in self.ask("PING"))
