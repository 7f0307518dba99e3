"""Passes frames on after a delay. Its arguments are the link that they arrive on, the seconds, and MAC=PORT pairs."""

import collections
import contextlib
import os
import select
import socket
import sys
import time

ETH_P_IP, SOL_PACKET, PACKET_VNET_HDR = 0x0800, 263, 15
# These follow the virtio header, which has 10 bytes.
DESTINATION, SOURCE = slice(10, 16), slice(16, 22)


def receivers(frame: bytes, ports: dict[str, str]) -> list[str]:
    if port := ports.get(frame[DESTINATION].hex(":")):
        return [port]
    return [port for hardware, port in ports.items() if hardware != frame[SOURCE].hex(":")]


def main(link: str, seconds: str, *pairs: str) -> None:
    ports = dict(pair.split("=") for pair in pairs)
    # Without priority, a busy machine would add to the delay.
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(5))
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW)
    # The header preserves offloading. Without it, receivers would drop the frames for their unfinished checksums.
    wire.setsockopt(SOL_PACKET, PACKET_VNET_HDR, 1)
    wire.bind((link, ETH_P_IP))
    print("ready", flush=True)

    queue: collections.deque[tuple[float, bytes]] = collections.deque()
    while True:
        timeout = max(queue[0][0] - time.monotonic(), 0) if queue else None
        if select.select([wire], [], [], timeout)[0]:
            queue.append((time.monotonic() + float(seconds), wire.recv(70_000)))
        while queue and queue[0][0] <= time.monotonic():
            _, frame = queue.popleft()
            for port in receivers(frame, ports):
                # The receiver's cable may be cut.
                with contextlib.suppress(OSError):
                    wire.sendto(frame, (port, ETH_P_IP))


if __name__ == "__main__":
    main(*sys.argv[1:])
