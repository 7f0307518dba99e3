"""What a service manager sees of a node that is reloaded and then stopped."""

import asyncio
import contextlib
import os
import signal
import socket
import struct
import subprocess

from guards import pids
from lab.checks import check
from lab.process import send_signal
from succession import begin_upload, receives_whole_response


def take_notifications(listener):
    """Returns the messages of sd_notify(3) that have arrived, each with the process that sent it."""
    found = []
    with contextlib.suppress(BlockingIOError):
        while True:
            message, credentials, _, _ = listener.recvmsg(256, 64, socket.MSG_DONTWAIT)
            found.append((struct.unpack("iII", credentials[0][2])[0], message.decode()))
    return found


async def supervision(cluster):
    await failed_start(cluster)
    node, lab = await cluster.leader(), cluster.cluster
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        listener.bind(str(cluster.directory / "notify"))
        await stop(cluster, node)
        lab.environment = os.environ | {"NOTIFY_SOCKET": listener.getsockname(), "WATCHDOG_USEC": "1000000"}
        cluster.start_node(node)
        lab.environment = None
        await cluster.wait(cluster.is_serving, "all nodes serve")
        if await cluster.leader() != node:
            await cluster.command("leader", "transfer", "--to", f"gw{node}")
        await cluster.wait(cluster.leader_holds_the_one_address, "the leader holds the address")
        await reload_and_stop(cluster, node, listener)
    cluster.write_node_file(node)
    cluster.start_node(node)
    await cluster.wait(cluster.is_serving, "all nodes serve")


async def failed_start(cluster):
    with (cluster.directory / "journal").open("w+") as journal:
        status = os.fstat(journal.fileno())
        await asyncio.to_thread(
            subprocess.run,
            [cluster.installed[1], "run", cluster.directory / "missing.json5"],
            stderr=journal,
            env={"JOURNAL_STREAM": f"{status.st_dev}:{status.st_ino}"},
            check=False,
        )
        journal.seek(0)
        check(
            "the error that ends a start has the priority err", holds=journal.read().startswith("<3>error cannot read")
        )


async def stop(cluster, node, meanwhile=None):
    async def is_gone():
        return not pids([cluster.installed[node]])

    send_signal(signal.SIGTERM, [await cluster.pid(node)])
    if meanwhile:
        await meanwhile()
    await cluster.wait(is_gone, "all processes of the node end")


async def reload_and_stop(cluster, node, listener):
    upload, old, seen = begin_upload(cluster), await cluster.pid(node), []
    cluster.write_node_file(node, adminSocket={"group": "no-such-group"})
    code, output = await cluster.upgrade(node)
    check(f"a reload refuses an unusable adminSocket: {output}", holds=code == 1 and "has no group" in output)

    # The socket queues only a few messages.
    take_notifications(listener)
    cluster.write_node_file(node, adminSocket={"mode": "660"})
    code, _ = await cluster.upgrade(node)
    mode = (cluster.directory / f"gw{node}.sock").stat().st_mode & 0o777
    check("a reload applies adminSocket", holds=code == 0 and mode == 0o660)
    new = await cluster.pid(node)

    async def has_pinged():
        seen.extend(take_notifications(listener))
        return seen.count((new, "WATCHDOG=1")) >= 4

    await cluster.wait(has_pinged, "the new process pings the watchdog")
    check(f"the old process stops pinging the watchdog: {seen}", holds=old not in [pid for pid, _ in seen[-3:]])

    async def finish_upload():
        async def is_stopping():
            return cluster.count_in_log(node, "closing the connections that the upgrade left here")

        await cluster.wait(is_stopping, "the old process stops with the new one")
        upload.sendall(b"x")
        check("the old process finishes its request", holds=await asyncio.to_thread(receives_whole_response, upload))

    await stop(cluster, node, finish_upload)
