"""Says something by a WebSocket and hears it again: talk.py URL."""

import asyncio
import sys

import aiohttp


async def talk(url: str) -> None:
    async with aiohttp.ClientSession() as session, session.ws_connect(url) as socket:
        await socket.send_str("again")
        heard = await socket.receive_str(timeout=30)
        if heard != "again":
            sys.exit(f"through the tunnel: {heard}")


asyncio.run(talk(sys.argv[1]))
