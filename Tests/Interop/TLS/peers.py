"""Sends data through a node and back with GnuTLS, Go, Java and Chromium, with every cipher suite.

    Tests/run tls-peers [-- PEER…]

A relay in between reads the suite from the ServerHello, so that no peer can pass with another one.
"""

import contextlib
import os
import socket
import socketserver
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

from echo_gateway import SUITES, Gateway, Suite, echo_gateway, listening
from lab.checks import CheckError, check
from lab.process import ending_descendants

SOURCES = Path(__file__).resolve().parent / "peers"
SECONDS = 180


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        # The size is no multiple of a record's, so that records arrive in pieces.
        while data := source.recv(5000):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)


@contextlib.contextmanager
def relay(port: int, suites: set[int]) -> Iterator[int]:
    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection(("127.0.0.1", port)) as server:
                upward = threading.Thread(target=copy, args=(self.request, server), daemon=True)
                upward.start()
                if hello := server.recv(78, socket.MSG_PEEK | socket.MSG_WAITALL)[43:]:
                    suites.add(int.from_bytes(hello[1 + hello[0] :][:2]))
                copy(server, self.request)
                upward.join()

    with listening(Relay) as own_port:
        yield own_port


def run(*command: object, expected: str = "echo intact", text: str = "", **environment: str) -> None:
    result = subprocess.run(
        list(map(str, command)),
        input=text,
        env=os.environ | environment,
        capture_output=True,
        text=True,
        timeout=SECONDS,
        check=False,
    )
    if result.returncode != 0 or expected not in result.stdout:
        raise CheckError(f"{command[0]} exits with {result.returncode}:\n{result.stdout[-500:]}{result.stderr[-2000:]}")


def gnutls(port: int, suite: Suite, folder: Path) -> None:
    cipher = "CHACHA20-POLY1305" if "CHACHA" in suite.name else f"AES-{128 if '128' in suite.name else 256}-GCM"
    priority = f"NORMAL:-VERS-ALL:+VERS-TLS1.{3 if suite.is_tls13 else 2}:-CIPHER-ALL:+{cipher}"
    command = ["gnutls-cli", "127.0.0.1", "-p", port, "--priority", priority, "--inline-commands"]
    command += ["--sni-hostname", suite.host, "--verify-hostname", suite.host, "--logfile", folder / "gnutls"]
    command += ["--x509cafile", folder / f"{suite.host}.crt"]
    lines = ["".join(f"{part} {number}\n" for number in range(5000)) for part in range(3)]
    text = ("^rekey^\n" if suite.is_tls13 else "").join(lines)
    run(*command, text=text, expected="".join(lines))
    run(*command, "--recordsize", 4096, text=text, expected="".join(lines))


def go(port: int, suite: Suite, folder: Path) -> None:
    if not (folder / "echo").exists():
        run("go", "build", "-o", folder / "echo", SOURCES / "echo.go", expected="", CGO_ENABLED="0")
    run(folder / "echo", port, suite.host, suite.name, folder / f"{suite.host}.crt")


def java(port: int, suite: Suite, folder: Path) -> None:
    if not (folder / "Echo.class").exists():
        run("javac", "-d", folder, SOURCES / "Echo.java", expected="")
    run(
        "java",
        "-XX:TieredStopAtLevel=1",
        "-cp",
        folder,
        "Echo",
        port,
        suite.host,
        suite.name,
        folder / f"{suite.host}.crt",
    )


def chromium(port: int, suite: Suite, folder: Path) -> None:
    home = folder / suite.name
    command = ["chromium", "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--dump-dom"]
    command += ["--disable-background-networking", "--ignore-certificate-errors", f"--user-data-dir={home}"]
    command += ["--host-resolver-rules=MAP *localhost 127.0.0.1, MAP * ~NOTFOUND"]
    environment = {"HOME": str(home)}
    if not suite.is_tls13:
        others = ",".join(f"{other.code:#06x}" for other in SUITES if other != suite)
        command += ["--ssl-version-max=tls1.2", f"--cipher-suite-blacklist={others}"]
    elif "CHACHA" in suite.name:
        # BoringSSL prefers ChaCha20 on a processor without AES instructions.
        environment["OPENSSL_ia32cap"] = "~0x200000200000000"
    run(*command, f"https://{suite.host}:{port}/", **environment)


PEERS = {peer.__name__: peer for peer in (gnutls, go, java, chromium)}


def check_peer(name: str, gateway: Gateway) -> None:
    for suite in SUITES:
        if (name, suite.name) == ("chromium", "TLS_AES_256_GCM_SHA384"):
            # Chromium always offers AES-128 too, which the node prefers.
            continue
        negotiated: set[int] = set()
        with relay(gateway.https if name == "chromium" else gateway.tcp, negotiated) as port:
            PEERS[name](port, suite, gateway.folder)
        check(f"{name} with {suite.name}", holds=negotiated == {suite.code})


def main(binary: str, *names: str) -> None:
    with ending_descendants(), echo_gateway(binary) as gateway:
        for name in names or PEERS:
            check_peer(name, gateway)


if __name__ == "__main__":
    main(*sys.argv[1:])
