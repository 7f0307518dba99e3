"""A WebSocket that repeats what it gets, and a page that uses it: sockets.py PORT."""

import asyncio
import sys

from aiohttp import WSMsgType, web

HEARD = asyncio.Event()
REPORTS: list[str] = []
# A request that waits on the same connection must not hold up the WebSocket.
PAGE = """<!doctype html><title>page</title><script>
fetch("/heard");
const socket = new WebSocket(`wss://${location.host}/`);
socket.onopen = () => socket.send("again");
socket.onmessage = event =>
    socket.send(`heard ${performance.getEntriesByType("navigation")[0].nextHopProtocol} ${event.data}`);
</script><body></body>"""


async def page(_: web.Request) -> web.Response:
    return web.Response(text=PAGE, content_type="text/html")


async def heard(_: web.Request) -> web.Response:
    await HEARD.wait()
    return web.Response(text=REPORTS[0])


async def repeat(request: web.Request) -> web.WebSocketResponse:
    socket = web.WebSocketResponse()
    await socket.prepare(request)
    async for message in socket:
        if message.type == WSMsgType.TEXT and message.data.startswith("heard "):
            REPORTS.append(message.data)
            HEARD.set()
        elif message.type == WSMsgType.TEXT:
            await socket.send_str(message.data)
    return socket


application = web.Application()
application.router.add_get("/", repeat)
application.router.add_get("/page", page)
application.router.add_get("/heard", heard)
web.run_app(application, host="127.0.0.1", port=int(sys.argv[1]), print=None)
