"""What the ends of HTTP/1, HTTP/2 and FastCGI have in common.

A peer reads a message with `head` and `body`, and writes one with `start`, `send` and `end`. A head is a dictionary
with HTTP/2's pseudo-headers.
"""

import asyncio
import contextlib
import socket
import struct

HOST = "app.test"
CUT = (OSError, asyncio.IncompleteReadError)
# The event loop has only weak references to its tasks.
TASKS = set()


def spawn(work):
    task = asyncio.ensure_future(work)
    TASKS.add(task)
    task.add_done_callback(TASKS.discard)
    return task


def as_head(fields):
    head = {}
    for name, value in fields:
        head[name] = f"{head[name]}, {value}" if name in head else value
    return head


def field_lines(head):
    return "".join(f"{name}: {value}\r\n" for name, value in head.items() if not name.startswith(":"))


async def send_in_parts(peer, data, chance):
    position = 0
    while position < len(data):
        size = chance.choice([1, 700, 16384, 70000, 300000])
        await peer.send(data[position : position + size])
        position += size
        await asyncio.sleep(chance.choice([0, 0, 0.002]))


class Connection:
    """A peer that has a connection to itself."""

    def __init__(self, reader, writer):
        self.reader, self.writer, self.trailers = reader, writer, {}

    @property
    def is_open(self):
        return not self.reader.at_eof() and not self.writer.is_closing()

    def write(self, data):
        if self.writer.is_closing():
            raise ConnectionResetError("closed")
        self.writer.write(data)

    def abort(self, *, resets=True):
        if self.writer.is_closing():
            return
        with contextlib.suppress(OSError, AttributeError):
            linger = struct.pack("ii", resets, 0)
            self.writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, linger)
        self.writer.transport.abort()

    def drop_request(self):
        self.abort()
