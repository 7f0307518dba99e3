"""TCP ports on loopback."""

import contextlib
import random
import socket

# These lie below the ephemeral range, so no outgoing connection takes one before its server listens.
PORTS = range(20_000, 32_768)
UNUSED_PORTS = iter(random.sample(PORTS, len(PORTS)))


def free_port() -> int:
    """No port is returned twice."""
    return next(filter(is_free, UNUSED_PORTS))


def free_ports(count: int) -> list[int]:
    return [free_port() for _ in range(count)]


def is_free(port: int) -> bool:
    with socket.socket() as probe, contextlib.suppress(OSError):
        probe.bind(("", port))
        return True
    return False


def accepts(port: int) -> bool:
    with contextlib.suppress(OSError):
        socket.create_connection(("127.0.0.1", port), 1).close()
        return True
    return False
