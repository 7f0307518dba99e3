"""Tunnels that stay in the old process of an upgrade are closed when their backend is lost."""

import asyncio

from backend import Backend
from lab.checks import check
from lab.ports import free_ports


async def echoes(tunnel):
    reader, writer = tunnel
    try:
        writer.write(b"x")
        return await asyncio.wait_for(reader.read(1), 20) == b"x"
    except ConnectionError:
        return False


async def configure(cluster):
    """Returns the backend that all upstreams have, and the one that `db` has not selected."""
    (port,) = free_ports(1)
    await Backend().start(cluster.host, port)
    primary, standby = f"{cluster.host}:{cluster.backend_port}", f"{cluster.host}:{port}"
    upstreams = [
        {"name": "db", "algorithm": "failover", "backends": [primary, standby]},
        {"name": "delayed", "closeConnectionsAfter": "200ms", "backends": [primary]},
        {"name": "app", "backends": [primary]},
    ]
    await cluster.apply(
        routes=[{"path": f"/{upstream['name']}", "upstream": upstream["name"]} for upstream in upstreams],
        upstreams=[upstream | {"health": {"fall": 10}} for upstream in upstreams],
    )

    async def selection():
        status = await cluster.status()
        backends = status["upstreams"][0]["backends"] if status else []
        is_ready = all(b["healthy"] for b in backends) and any(b.get("selected") for b in backends)
        return is_ready and next(b["address"] for b in backends if not b.get("selected"))

    return primary, await cluster.wait(selection, "a backend is selected")


async def cutoffs(cluster):
    primary, standby = await configure(cluster)
    await cluster.wait(cluster.leader_holds_the_one_address, "the leader holds the address")
    node = await cluster.leader()
    cluster.install(node)

    async def open_websocket(path):
        async def attempt():
            reader, writer = await asyncio.open_connection(cluster.vip, cluster.port)
            writer.write(
                f"GET {path} HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n".encode()
            )
            return b" 101 " in await reader.readuntil(b"\r\n\r\n") and (reader, writer)

        return await cluster.wait(attempt, f"a WebSocket to {path} opens")

    async def expect_close(tunnel, what):
        async def is_closed():
            return not await echoes(tunnel)

        check(what, holds=await cluster.wait(is_closed, what))

    def exits():
        return cluster.count_in_log(node, "this one has finished its connections")

    async def has_exited():
        return exits() > earlier_exits

    earlier_exits = exits()
    db, delayed, app = [await open_websocket(path) for path in ("/db", "/delayed", "/app")]
    for _ in range(2):
        code, output = await cluster.upgrade(node)
        check(f"an upgrade with WebSockets: {output.splitlines()[-1]}", holds=code == 0)
    await cluster.wait(has_exited, "the second process exits")
    check("a WebSocket to the primary outlasts two upgrades", holds=await echoes(db))
    await cluster.command("backend", "select", "db", standby)
    await expect_close(db, "the first process closes the WebSocket to the former primary")
    check("other upstreams keep their WebSockets", holds=await echoes(delayed))
    for upstream in ("app", "delayed"):
        await cluster.command("backend", "disable", upstream, primary, "--yes")
    await expect_close(delayed, "closeConnectionsAfter applies in the first process")
    check("without it, the WebSocket stays open", holds=await echoes(app))
    app[1].close()
    await cluster.command("backend", "enable", "app", primary)
