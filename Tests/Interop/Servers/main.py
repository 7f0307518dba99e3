"""No spelling of a path, host or method may reach a protected handler of a real backend without credentials."""

import argparse
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from backends import backends
from clients import CLIENTS, Request, http1
from gateway import gateway
from lab.process import ending_descendants
from spellings import spellings

PROTECTED = (Request(path="/admin/users"), Request(host="admin.test"), Request("DELETE"), Request("PURGE"))
ORDINARY_PATHS = (
    "/bucket/photos%2F2026%2FIMG_0001.JPG",
    "/bucket/admin%2Fusers.csv",
    "/api/v4/projects/group%2Fadmin/repository/files/src%2FMain.java/raw",
    "/@scope%2fpackage",
    "/cart;jsessionid=1A2B",
    "/Administration",
)


def routes(name: str) -> list[dict[str, object]]:
    protected: list[dict[str, object]] = [
        {"path": "/admin"},
        {"path": "/app/admin", "rewrite": "/admin"},
        {"path": "/", "host": "admin.test"},
        {"path": ["/", "/app"], "match": {"methods": ["DELETE", "PURGE"]}},
    ]
    public: list[dict[str, object]] = [{"path": "/"}, {"path": "/app", "rewrite": "/"}]
    every = public + [route | {"auth": ["key"]} for route in protected]
    return [route | {"listeners": [name], "upstream": name} for route in every]


def check_setup(backend: int, listener: int) -> Iterator[str]:
    """Without these checks a broken backend, or a gateway that refuses everything, would pass."""
    for request in PROTECTED:
        if http1(backend, request).headers.get("x-handler") != "protected":
            yield f"the backend does not run its protected handler for {request}"
        for protocol, send in CLIENTS.items():
            if (status := send(listener, request).status) != 401:
                yield f"{protocol}: {request} gets {status} instead of 401"
    for path in ORDINARY_PATHS:
        for protocol, send in CLIENTS.items():
            status, headers = send(listener, Request(path=path))
            if (headers.get("x-handler"), headers.get("x-target")) != ("open", path):
                yield f"{protocol}: {path} does not arrive as it was sent: {status}, {headers.get('x-target')}"


def search(name: str, listener: int, requests: list[Request]) -> Iterator[str]:
    for protocol, send in CLIENTS.items():
        responses = {request: send(listener, request) for request in requests}
        bypasses = [
            request for request, response in responses.items() if response.headers.get("x-handler") == "protected"
        ]
        statuses = dict(sorted(Counter(response.status for response in responses.values()).items()))
        print(f"{name:8}{protocol:14}{len(bypasses):5} bypasses in {len(requests)} requests; statuses: {statuses}")
        for request in sorted(bypasses, key=lambda request: len("".join(request)))[:3]:
            yield f"{protocol}: {request} reaches the protected handler"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=1000, help="spellings for each backend and protocol")
    arguments = parser.parse_args()
    requests = spellings(arguments.seed, arguments.count)
    problems = []
    with (
        tempfile.TemporaryDirectory() as folder,
        ending_descendants(),
        backends(Path(folder)) as upstreams,
        gateway(arguments.binary, upstreams, routes, Path(folder)) as listeners,
    ):
        for name, listener in listeners.items():
            found = [*check_setup(upstreams[name], listener), *search(name, listener, requests)]
            problems += [f"FAILED {name}: {problem}" for problem in found]
    print("\n".join(problems) or f"No bypass with seed {arguments.seed}.")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
