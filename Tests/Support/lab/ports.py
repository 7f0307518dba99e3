"""Provides free ports to the tests that start programs, and ensures that no process outlives a test."""

import contextlib
import ctypes
import os
import random
import signal
import socket
from collections.abc import Iterator
from pathlib import Path

# Nodes under test check their assertions and reach no real ACME server, even if make did not start the test.
os.environ.update(GWNODE_ASSERTIONS="1", GWNODE_ACME_LOOPBACK_ONLY="1")
# If the tests run in a pod, their nodes must not use its service account.
os.environ.pop("KUBERNETES_SERVICE_HOST", None)

PR_SET_CHILD_SUBREAPER = 36
# These lie below the ephemeral range, so no outgoing connection takes one before its server listens.
PORTS = range(20_000, 32_768)
UNUSED_PORTS = iter(random.sample(PORTS, len(PORTS)))


def free_ports(count: int) -> list[int]:
    """No port is returned twice."""
    return [next(filter(is_free, UNUSED_PORTS)) for _ in range(count)]


def is_free(port: int) -> bool:
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("", port))
        return True
    return False


@contextlib.contextmanager
def ending_descendants() -> Iterator[None]:
    """Kills and reaps all descendants of this process on exit.

    A node that was upgraded and the helpers of a browser outlive their parents, and write into the test's folder.
    """
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1)) != 0:
        raise OSError(ctypes.get_errno(), "orphans cannot be adopted")
    try:
        yield
    finally:
        # This process adopts the children of each killed process, so the next round finds them.
        while pids := children():
            for pid in pids:
                # A thread of asyncio may wait for it too.
                with contextlib.suppress(ProcessLookupError, ChildProcessError):
                    os.kill(pid, signal.SIGKILL)
                    os.waitpid(pid, 0)


def children() -> list[int]:
    found = []
    for name in filter(str.isdigit, (path.name for path in Path("/proc").iterdir())):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            _, parent, *_ = Path("/proc", name, "stat").read_bytes().rpartition(b")")[2].split()
            if int(parent) == os.getpid():
                found.append(int(name))
    return found
