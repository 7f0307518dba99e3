"""The guards of nodes that were upgraded."""

import os
import signal
from pathlib import Path

from lab.checks import check
from lab.network import addresses_of, on
from lab.process import expect_signal, send_signal
from load import Load


def pids(words):
    """The processes whose command line has these words, in this order and behind each other."""
    found = []
    for name in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{name}/cmdline") as file:
                if "\0".join(words) in file.read():
                    found.append(int(name))
        except OSError:
            pass
    return found


async def guards(cluster):
    """Of nodes that were upgraded: their guard is the child of a process that ended, and serves another one."""
    node = await cluster.leader()
    gateway, guard = await cluster.pid(node), await cluster.guard(node)
    check("an upgraded node has one guard, and says which",
          holds=[guard] == pids([cluster.installed[node], "guard", "eth0"]))

    load = Load(cluster.vip, cluster.port)
    await load.begin(cluster)
    code, output = await cluster.intrude(node)
    check(f"a second gateway is refused: {output}",
          holds=code == 1 and f"another gateway, process {gateway}, already manages" in output)
    same = await cluster.pid(node) == gateway and await cluster.guard(node) == guard and await cluster.leader() == node
    await load.end()
    check(f"the first one, its guard and its clients do not notice: {load.failures[:3]}", holds=same and not load.failures)

    os.kill(guard, signal.SIGSTOP)
    expect_signal(signal.SIGKILL, guard)
    send_signal(signal.SIGKILL, [gateway])
    cluster.start_node(node)
    await cluster.wait(cluster.is_serving, "all nodes serve")
    new = await cluster.guard(node)
    check("a gateway that is started again ends a guard that hangs",
          holds=new != guard and [new] == pids([cluster.installed[node], "guard", "eth0"]))


async def leftovers(cluster):
    """What a node restores while it runs, and what it leaves behind."""
    node = await cluster.leader()
    machine, releases = f"gw{node}", cluster.count_in_log(node, "vip: released")
    on(machine, f"ip address delete {cluster.vip}/32 dev eth0")

    async def has_address():
        return cluster.vip in addresses_of(machine) and cluster.count_in_log(node, f"added {cluster.vip} again")

    await cluster.wait(has_address, "the holder adds its address again")
    check("a holder keeps an address that another program removes",
          holds=cluster.count_in_log(node, "vip: released") == releases)

    async def end(number):
        send_signal(number, [await cluster.pid(node)])

        async def is_gone():
            return not pids([cluster.installed[node]])

        await cluster.wait(is_gone, "all processes of the node end")

    async def start(**settings):
        cluster.write_node_file(node, **settings)
        cluster.start_node(node)
        await cluster.wait(cluster.is_serving, "all nodes serve")

    await end(signal.SIGTERM)
    check("a stop leaves no nftables table", holds=not on(machine, "nft list tables"))

    await start(engine="epoll")
    holders = [pid for pid in pids([cluster.installed[node]]) if "memory-holder" in Path(f"/proc/{pid}/comm").read_text()]
    check("with epoll, a process without sockets holds the gateway's memory",
          holds=[os.listdir(f"/proc/{pid}/fd") for pid in holders] == [["0"]])
    await end(signal.SIGKILL)
    await start()
