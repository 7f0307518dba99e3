"""The old process of an upgrade learns of no more changes, so it must not decide on requests for long."""

import asyncio
import re
import ssl

from lab.certificates import make_certificate
from lab.checks import check
from lab.ports import free_ports


async def require_keys(cluster, proxy_port):
    """Returns the TLS context for clients."""
    certificate = make_certificate(cluster.directory, "x", "DNS:x")
    await cluster.apply(
        listeners=[
            {"name": "web", "port": cluster.port, "tls": {"certificates": [certificate.files]}},
            {"name": "proxied", "port": proxy_port, "proxyProtocolFrom": ["127.0.0.0/8", "10.0.0.0/8"]},
        ],
        routes=[{"path": "/", "upstream": "app", "auth": ["key"]}],
    )
    return ssl.create_default_context(cafile=certificate.path)


async def status_of_request(connection, key):
    """None if the connection has ended."""
    reader, writer = connection
    try:
        writer.write(f"GET / HTTP/1.1\r\nHost: x\r\napikey: {key}\r\n\r\n".encode())
        head = await asyncio.wait_for(reader.readuntil(b"\r\n\r\n"), 20)
        await reader.readexactly(int(re.search(rb"(?i)content-length: (\d+)", head)[1]))
    except (ConnectionError, ssl.SSLError, asyncio.IncompleteReadError):
        return None
    return int(head.split()[1])


async def revocation(cluster):
    (proxy_port,) = free_ports(1)
    context = await require_keys(cluster, proxy_port)
    await cluster.command("consumers", "add", "mobile")
    key = re.search(r"gw_\w+", await cluster.command("consumers", "key", "mobile"))[0]

    def with_tls():
        return asyncio.open_connection(cluster.vip, cluster.port, ssl=context, server_hostname="x")

    async def with_proxy_header():
        """Such a connection cannot be handed over."""
        reader, writer = await asyncio.open_connection(cluster.vip, proxy_port)
        writer.write(b"PROXY TCP4 192.0.2.1 192.0.2.2 1000 80\r\n")
        return reader, writer

    async def connection_that_gets(status, connect):
        try:
            connection = await connect()
        except OSError:
            return None
        if await status_of_request(connection, key) == status:
            return connection
        connection[1].close()
        return None

    secure = await cluster.wait(lambda: connection_that_gets(200, with_tls), "the key is accepted")
    idle = await cluster.wait(lambda: connection_that_gets(200, with_proxy_header), "the key is accepted")
    leader = await cluster.leader()
    cluster.install(leader)
    code, output = await cluster.upgrade(leader)
    check(f"an upgrade with idle connections: {output.splitlines()[-1]}", holds=code == 0)
    await cluster.command("consumers", "remove", "mobile")
    fresh = await cluster.wait(lambda: connection_that_gets(401, with_tls), "the new process refuses the key")
    check(
        "a revoked key gets nothing on a connection of the old process",
        holds=await status_of_request(idle, key) is None,
    )
    check(
        "a TLS connection continues in the new process, without the key",
        holds=await status_of_request(secure, key) == 401,
    )
    for _, writer in (idle, secure, fresh):
        writer.close()
