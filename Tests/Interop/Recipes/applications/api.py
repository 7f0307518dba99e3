"""A JSON API, a WebSocket that echoes and an event stream, on the port that the argument names."""

import asyncio
import secrets
import sys

from aiohttp import WSMsgType, web

routes = web.RouteTableDef()
streams = set()


@routes.get("/")
async def home(_request):
    return web.Response(text="<title>Home</title>", content_type="text/html")


@routes.get("/users/{id}")
async def user(request):
    return web.json_response({"name": f"User {request.match_info['id']}"})


@routes.post("/login")
async def log_in(_request):
    response = web.Response()
    response.set_cookie("session", "anna", httponly=True)
    response.set_cookie("XSRF-TOKEN", secrets.token_hex())
    return response


@routes.post("/orders")
async def order(request):
    if "session" not in request.cookies:
        return web.Response(status=401)
    return web.Response(status=201 if request.headers.get("X-XSRF-TOKEN") == request.cookies["XSRF-TOKEN"] else 403)


@routes.post("/logout")
async def log_out(_request):
    response = web.Response()
    response.del_cookie("session")
    return response


@routes.get("/socket")
async def echo(request):
    socket = web.WebSocketResponse(protocols=["chat"])
    await socket.prepare(request)
    async for message in socket:
        if message.type == WSMsgType.BINARY:
            await socket.send_bytes(message.data)
        elif message.data == "close":
            await socket.close(code=4000, message=b"as requested")
        else:
            await socket.send_str(message.data)
    return socket


@routes.get("/events")
async def events(request):
    stream = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
    streams.add(stream)
    try:
        await stream.prepare(request)
        # The handler is canceled when its connection closes.
        await asyncio.Future()
    finally:
        streams.remove(stream)


@routes.post("/publish")
async def publish(request):
    event = b"data: " + await request.read() + b"\n\n"
    for stream in list(streams):
        await stream.write(event)
    return web.Response(status=204)


@routes.get("/streams")
async def count_streams(_request):
    return web.json_response(len(streams))


application = web.Application()
application.add_routes(routes)
web.run_app(application, host="127.0.0.1", port=int(sys.argv[1]), handler_cancellation=True, shutdown_timeout=1)
