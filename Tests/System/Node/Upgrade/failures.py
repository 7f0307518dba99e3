"""New programs that can not take over."""

import asyncio
import signal

from lab.checks import check
from lab.process import send_signal
from load import Load

PRETENDER = """#!/usr/bin/env python3
import os, socket, struct, sys, time
s = socket.socket(fileno=0)
text = b"9.9"
s.send(b"\\2\\1" + struct.pack("<i", os.getpid()))
s.recv(65536)
s.send(b"\\2\\2" + struct.pack("<I", len(text)) + text)
while s.recv(65536)[1] != 9:
    pass
{end}
"""


async def failures(cluster):
    """The running node goes on, whatever the new program does."""
    before_the_point = [
        ("a program that ends", "#!/bin/sh\nexit 3\n"),
        ("no program", "not a program\n"),
        ("a program that talks nonsense", "#!/usr/bin/env python3\nimport socket\nsocket.socket(fileno=0).send(b'hello')\n"),
    ]
    leader = await cluster.leader()
    another = next(n for n in cluster.nodes if n != leader)
    load = Load(cluster.vip, cluster.port)
    await load.begin(cluster)

    async def changes_nothing(node, what, text):
        cluster.install(node, text)
        pid = await cluster.pid(node)
        code, output = await cluster.upgrade(node)
        same = await cluster.pid(node) == pid and await cluster.leader() == leader
        check(f"{what}: {output}", holds=code == 1 and "keeps running" in output and same)

    hanging = asyncio.create_task(changes_nothing(another, "a program that hangs", "#!/bin/sh\nexec sleep 1000\n"))
    for what, text in before_the_point:
        await changes_nothing(leader, what, text)
    cluster.write_node_file(leader, nonsense=1)
    await changes_nothing(leader, "a bad node file", None)
    cluster.write_node_file(leader)
    await hanging
    check(f"none of these drops anything: {load.counts} {load.failures[:3]}", holds=not load.failures)

    # After the point of no return a new process of the former program takes over, with the lease while that lasts.
    async def is_restored(node, what, end):
        cluster.install(node, PRETENDER.format(end=end))
        pid = await cluster.pid(node)
        code, output = await cluster.upgrade(node)
        other = await cluster.pid(node)
        check(f"{what}: {output}", holds=code == 1 and "is running again" in output and other not in (pid, None))

    await is_restored(leader, "a program that ends when it was to take over", "sys.exit(1)")
    if await cluster.leader() == leader:
        check(f"that drops nothing either: {load.failures[:3]}", holds=not load.failures)
    await load.end()

    # From here on other nodes may have to take the address: what counts is that the node comes back.
    await is_restored(await cluster.leader(), "a program that ends once it runs", "s.send(b'\\2\\4'); sys.exit(1)")
    await cluster.wait(cluster.is_serving, "all nodes serve")
    await is_restored(await cluster.leader(), "a program that hangs when it was to take over", "time.sleep(1000)")
    await cluster.wait(cluster.is_serving, "all nodes serve")

    for number in (signal.SIGKILL, signal.SIGTERM):
        await ends_on_probation(cluster, number)


async def ends_on_probation(cluster, number):
    """Unlike a killed process, a stopped one cleans up, and must leave the admin socket's file to the rollback."""
    node = await cluster.leader()
    cluster.install(node)
    if number == signal.SIGTERM:
        cluster.cluster.exits[node].expect_stop_of_guard()
    pid = await cluster.pid(node)
    asked = asyncio.create_task(cluster.upgrade(node))

    async def replaced():
        now = await cluster.pid(node)
        return now if now not in (pid, None) else None

    send_signal(number, [await cluster.wait(replaced, "the new process serves")])
    code, output = await asked
    check(f"a new process that gets {number.name} soon: {output}", holds=code == 1 and "is running again" in output)
    await cluster.wait(cluster.is_serving, "all nodes serve")
