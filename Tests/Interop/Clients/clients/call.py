"""Calls the service of calls.py through a gateway, by grpcio or grpclib: call.py LIBRARY URL."""

import contextlib
import sys
from urllib.parse import urlsplit

from callers import LIBRARIES, SECONDS, failure, make_all_calls
from lab.waiting import wait_for

LARGE = bytes(range(256)) * 12_000

with contextlib.closing(LIBRARIES[sys.argv[1]](urlsplit(sys.argv[2]).netloc)) as library:
    cancelled = library.call("Count", [b""])
    make_all_calls(library)
    assert library.call("One", [LARGE]) == [LARGE]
    # grpclib does not understand how its own server says so.
    if sys.argv[1] == "grpcio":
        failure(library, "Missing", "UNIMPLEMENTED")

    def ends_at_server() -> bool:
        failure(library, "Wait", "DEADLINE_EXCEEDED", timeout=0.1)
        return library.call("Count", [b""]) != cancelled

    wait_for("the end of a call at the server", ends_at_server, SECONDS)
