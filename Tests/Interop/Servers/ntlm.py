"""curl signs in by NTLM at Apache with mod_auth_gssapi, which authenticates connections. Nobody else gets in."""

import argparse
import contextlib
import http.client
import os
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from backends import SERVERS
from gateway import gateway
from lab.checks import check
from lab.ports import free_ports
from lab.process import ending_descendants, serving
from lab.waiting import TIMEOUT

OTHERS = 40
MAIL = "mail of anna\n"
CURL = ["curl", "--silent", "--no-buffer", "--noproxy", "*", "--max-time", str(TIMEOUT)]
SIGN_IN = ["--ntlm", "--user", "EXAMPLE\\anna:secret"]


@contextlib.contextmanager
def apache(folder: Path) -> Iterator[int]:
    (port,) = free_ports(1)
    # If root starts Apache, it serves as another user.
    folder.chmod(0o755)
    (folder / "mail").write_text(MAIL)
    (folder / "users").write_text("EXAMPLE:anna:secret\n")
    command = ["/usr/sbin/apache2", "-DFOREGROUND", "-d", str(folder), "-f", str(SERVERS / "apache-ntlm.conf")]
    with serving(command, port, folder, os.environ | {"PORT": str(port), "NTLM_USER_FILE": str(folder / "users")}):
        yield port


def anonymous_status(port: int) -> int:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)) as connection:
        connection.request("GET", "/mail")
        return connection.getresponse().status


def others_are_refused(port: int) -> bool:
    return all(anonymous_status(port) == http.HTTPStatus.UNAUTHORIZED for _ in range(OTHERS))


def curl(*arguments: str) -> str:
    return subprocess.run([*CURL, *arguments], capture_output=True, text=True, check=True).stdout


def run(port: int) -> None:
    url = f"http://127.0.0.1:{port}/mail"
    # curl keeps its connection open while it reads standard input between the two requests.
    command = [*CURL, *SIGN_IN, "--verbose", url, "file:///dev/stdin", url]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as anna:
        check("curl signs in", holds=anna.stdout.readline() == MAIL)
        check(f"meanwhile, {OTHERS} other clients get 401", holds=others_are_refused(port))
        rest, trace = anna.communicate()
    has_credentials = ["> Authorization" in request for request in trace.split("> GET")[1:]]
    check("its next request needs no credentials", holds=rest == MAIL and has_credentials == [True, True, False])
    check("a POST signs in", holds=curl(*SIGN_IN, "--data", "x" * 100_000, url) == MAIL)
    check("a wrong password is refused", holds="401" in curl("--ntlm", "--user", "EXAMPLE\\anna:wrong", url))
    check(f"afterwards, {OTHERS} other clients get 401", holds=others_are_refused(port))


def routes(name: str) -> list[dict[str, object]]:
    return [{"path": "/", "upstream": name}]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    binary = parser.parse_args().binary
    with (
        tempfile.TemporaryDirectory() as folder,
        tempfile.TemporaryDirectory() as site,
        ending_descendants(),
        apache(Path(site)) as backend,
        gateway(binary, {"apache": backend}, routes, Path(folder)) as listeners,
    ):
        run(listeners["apache"])


if __name__ == "__main__":
    main()
