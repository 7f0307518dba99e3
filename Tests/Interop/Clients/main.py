"""Runs each client that is installed against each backend that is, through one gateway; exit 1 if one of them fails.

`Tests/run clients -- NAME…` runs only these clients or backends.
"""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from gateway import gateway
from lab import ROOT
from lab.checks import skip
from lab.ports import free_ports
from lab.process import ending_descendants, serving

FOLDER = Path(__file__).parent
CLIENTS, BACKENDS = FOLDER / "clients", FOLDER / "backends"
PYTHON = sys.executable
SECONDS = 120
GRPC = ("grpcio", "grpclib")


@dataclass(frozen=True)
class Backend:
    name: str
    needs: str
    command: Callable[[int], list[str]]
    """The task names what clients do with this backend."""
    task: str = "store"
    """This many instances run behind one address."""
    copies: int = 1


@dataclass(frozen=True)
class Client:
    name: str
    needs: str
    command: list[str]
    """The URL follows these words, and `rest` follows the URL."""
    rest: tuple[str, ...] = ()
    task: str = "store"


def python(module: str, *arguments: str) -> list[str]:
    return [PYTHON, "-m", module, *arguments]


def backends(work: Path) -> list[Backend]:
    def nginx(port: int) -> list[str]:
        (work / "nginx" / "files").mkdir(parents=True)
        text = (BACKENDS / "nginx.conf").read_text().replace("PORT", str(port))
        (work / "nginx" / "nginx.conf").write_text(text)
        return ["nginx", "-p", str(work / "nginx"), "-c", "nginx.conf"]

    def calls(library: str, port: int) -> list[str]:
        return [PYTHON, str(BACKENDS / "calls.py"), library, str(port)]

    threads = ["--worker-class", "gthread", "--threads", "4", "--keep-alive", "1"]
    return [
        Backend("nginx", "nginx", nginx),
        Backend("gunicorn", PYTHON, lambda port: python("gunicorn", *threads, "-b", f"127.0.0.1:{port}", "store:wsgi")),
        Backend(
            "uvicorn",
            PYTHON,
            lambda port: python("uvicorn", "--timeout-keep-alive", "1", "--port", str(port), "store:asgi"),
        ),
        Backend("node", "node", lambda port: ["node", str(BACKENDS / "store.mjs"), str(port)]),
        Backend("php", "php", lambda port: ["php", "-S", f"127.0.0.1:{port}", str(BACKENDS / "store.php")]),
        Backend("repeater", "node", lambda port: ["node", str(BACKENDS / "store.mjs"), str(port)], "upgrade"),
        Backend("sockets", PYTHON, lambda port: [PYTHON, str(BACKENDS / "sockets.py"), str(port)], "websocket"),
        Backend("daemon", PYTHON, lambda port: [PYTHON, str(BACKENDS / "docker.py"), str(port)], "docker"),
        Backend("grpcio", PYTHON, lambda port: calls("grpcio", port), "calls"),
        Backend("grpclib", PYTHON, lambda port: calls("grpclib", port), "calls"),
        Backend("issuer", PYTHON, lambda port: [PYTHON, str(BACKENDS / "issuer.py"), str(port)], "tokens"),
        Backend("sign-on", PYTHON, lambda port: [PYTHON, str(BACKENDS / "sign_on.py"), str(port)], "sign-on"),
        Backend("trio", PYTHON, lambda port: calls("grpcio", port), "killed", 3),
        Backend("moving", PYTHON, lambda port: calls("grpcio", port), "moves"),
    ]


def clients(work: Path, binary: str) -> list[Client]:
    java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", str(work), "Visit"]
    return [
        Client("curl", "curl", [str(CLIENTS / "curl.sh")]),
        Client("http2", "h2load", [str(CLIENTS / "http2.sh")]),
        *(
            Client(name, PYTHON, [PYTHON, str(CLIENTS / "visit.py"), name])
            for name in ("requests", "httpx", "h2", "urllib3", "aiohttp")
        ),
        Client("node", "node", ["node", str(CLIENTS / "visit.mjs")]),
        Client("node-http2", "node", ["node", str(CLIENTS / "visit.mjs")], ("http2",)),
        Client("java", "javac", java),
        Client("go", "go", [str(work / "visit")]),
        Client("node", "node", ["node", str(CLIENTS / "visit.mjs")], ("upgrade",), "upgrade"),
        Client("aiohttp", PYTHON, [PYTHON, str(CLIENTS / "talk.py")], (), "websocket"),
        Client("java", "javac", java, ("websocket",), "websocket"),
        Client("chromium", "chromium", [str(CLIENTS / "chromium.sh")], (), "websocket"),
        Client("docker", "docker", [str(CLIENTS / "docker.sh")], (), "docker"),
        *(Client(name, PYTHON, [PYTHON, str(CLIENTS / "call.py"), name], (), "calls") for name in GRPC),
        *(Client(name, PYTHON, [PYTHON, str(CLIENTS / "killed.py"), name], (), "killed") for name in GRPC),
        Client("pyjwt", PYTHON, [PYTHON, str(CLIENTS / "tokens.py")], (), "tokens"),
        Client("browser", "chromium", [str(CLIENTS / "sign_on.sh")], (), "sign-on"),
        # Starts a cluster in front of the gateway.
        *(Client(name, PYTHON, [PYTHON, str(CLIENTS / "moves.py"), name, binary], (), "moves") for name in GRPC),
    ]


Program = TypeVar("Program", Client, Backend)


def installed(programs: list[Program], wanted: set[str]) -> list[Program]:
    """Returns the installed programs, limited to the wanted ones if there are any, and prints the missing ones."""
    if wanted & {program.name for program in programs}:
        programs = [program for program in programs if program.name in wanted]
    missing = {program.name: program.needs for program in programs if not shutil.which(program.needs)}
    for name, needs in missing.items():
        skip(name, f"there is no {needs}")
    return [program for program in programs if program.name not in missing]


@contextlib.contextmanager
def running(programs: list[Backend], work: Path) -> Iterator[dict[str, list[int]]]:
    environment = os.environ | {"PYTHONPATH": f"{BACKENDS}:{FOLDER}", "PHP_CLI_SERVER_WORKERS": "4"}
    free = iter(free_ports(sum(program.copies for program in programs)))
    ports = {program.name: [next(free) for _ in range(program.copies)] for program in programs}
    with contextlib.ExitStack() as stack:
        for program in programs:
            for port in ports[program.name]:
                folder = work / f"{program.name}-{port}" if program.copies > 1 else work / program.name
                stack.enter_context(serving(program.command(port), port, folder, environment))
        yield ports


def fails(client: Client, url: str, work: Path) -> str:
    """Returns the client's error message, or an empty string if it succeeds."""
    try:
        command = [*client.command, url, *client.rest]
        modules = f"{FOLDER}:{ROOT}/Tests/Support"
        environment = os.environ | {"PYTHONPATH": modules, "TMPDIR": str(work)}
        result = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS, check=False, env=environment)
    except subprocess.TimeoutExpired:
        return f"not done after {SECONDS} s"
    return "" if result.returncode == 0 else (result.stderr or result.stdout).strip() or f"exit {result.returncode}"


def main() -> None:
    # SIGTERM unwinds the stack, so that the servers stop with the test.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    binary, wanted = sys.argv[1], set(sys.argv[2:])
    passed, failed = 0, 0
    with tempfile.TemporaryDirectory(prefix="gwnode-clients-") as folder, ending_descendants():
        work = Path(folder)
        servers = installed(backends(work), wanted)
        visitors = installed(clients(work, binary), wanted)
        if any(client.name == "go" for client in visitors):
            subprocess.run(["go", "build", "-o", work / "visit", CLIENTS / "visit.go"], check=True)
        if any(client.name == "java" for client in visitors):
            subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-d", work, CLIENTS / "Visit.java"], check=True)
        http2 = {server.name for server in servers if server.task in {"calls", "killed", "moves"}}
        with running(servers, work) as ports, gateway(binary, ports, work / "gateway", http2) as urls:
            for client in visitors:
                for server in servers:
                    if client.task != server.task:
                        continue
                    began = time.monotonic()
                    complaint = fails(client, urls[server.name], work)
                    passed, failed = passed + (not complaint), failed + bool(complaint)
                    verdict = f"FAILED: {complaint}" if complaint else f"{time.monotonic() - began:.1f} s"
                    print(f"{client.name} -> {server.name}: {verdict}", flush=True)
    print(f"Clients: {passed} passed, {failed} failed")
    sys.exit(1 if failed or not passed else 0)


main()
