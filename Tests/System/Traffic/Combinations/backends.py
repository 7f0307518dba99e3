"""Backends for every kind of source. They check each request, and respond as its case says."""

import asyncio
import itertools
import ssl

import fastcgi
import websocket
from cases import grpc_message
from factors import BACKEND_SOURCES, FASTCGI_SOURCES, HTTP2_SOURCES
from findings import report
from http1 import HTTP1
from http2 import HTTP2
from peers import CUT, send_in_parts, spawn

ROLES = ("", "-rough", "-rough-narrow", "-mirror")
PROTOCOLS = {"h2": "http2", "unix-h2": "http2", "h2-tls": "auto"} | dict.fromkeys(FASTCGI_SOURCES, "fastcgi")
GRPC_HEAD = {":status": "200", "content-type": "application/grpc"}
# A gRPC server says the same as these statuses with OK, NOT_FOUND, INVALID_ARGUMENT and UNAVAILABLE.
GRPC_CODES = {200: 0, 404: 5, 422: 3, 503: 14}


class Attempt:
    """One request of a case, as a backend or a mirror gets it."""

    def __init__(self, peer, head, case):
        self.peer, self.head, self.case = peer, head, case
        self.is_mirror, self.is_bystander = "x-mirrored-by" in head, "x-bystander" in head
        self.is_main = not self.is_mirror and not self.is_bystander
        self.is_grpc = head.get("content-type") == "application/grpc"
        self.is_websocket = "websocket" in (head.get("upgrade"), head.get(":protocol"))
        self.has_body = head[":method"] in ("PUT", "POST")
        case.attempts += self.is_main
        self.retry = case.retry if self.is_main and case.attempts == 1 else "none"

    async def serve(self):
        """Returns whether the connection can take another request."""
        case = self.case
        self.check_head()
        if self.is_main and case.answer == "early" and self.retry in ("none", "hedge"):
            self.send_status(422)
            await self.receive_body()
            return True
        if "expect" in self.head:
            self.peer.start({":status": "100"})
        await self.receive_body()
        self.check_framing()
        case.deliveries += self.is_main
        if self.is_mirror and not self.is_bystander:
            case.mirrored += 1
            case.at_mirror.set()
        if self.is_mirror or self.retry == "status":
            self.send_status(200 if self.is_mirror else 503)
            return True
        if self.retry == "dropped":
            self.peer.drop_request()
            return False
        await self.think()
        if self.is_websocket and case.answer != "error-page":
            await self.serve_websocket()
            return False
        await (self.respond_to_call() if self.is_grpc else self.respond())
        return case.framing != "close"

    def check_head(self):
        assert self.head[":path"] == self.case.target, f"the target is {self.head[':path']}"
        assert self.head.get("x-pass") == "yes", "a refused request is forwarded"
        assert "apikey" not in self.head, "the client's key is forwarded"
        if not self.is_bystander:
            assert self.is_websocket == (self.case.request == "websocket"), "the WebSocket handshake is lost"
            assert self.is_grpc == (self.case.request == "grpc"), "the content type of a call is lost"
        assert not self.is_grpc or self.head.get("te") == "trailers", "a call lacks TE: trailers"

    def check_framing(self):
        if self.has_body and self.case.is_buffered:
            assert "content-length" in self.head, "a buffered request has no length"
        elif self.has_body and self.case.upframing == "trailers":
            assert self.peer.trailers == {"x-sum": self.case.id}, "the request's trailers are missing"

    def break_at(self, moment):
        case = self.case
        if self.is_main and (case.event, case.moment) == ("backend-abort", moment):
            case.was_cut = True
            self.peer.abort(resets=case.framing == "close" or case.chance.random() < 0.5)
            raise ConnectionResetError

    async def receive_body(self):
        if self.is_websocket:
            return
        body = bytearray()
        async for part in self.peer.body(self.head):
            body += part
            self.break_at("upload")
        expected = self.case.sent if self.has_body else b""
        assert body == expected, f"an upload looks complete with {len(body)} bytes, but differs"

    async def think(self):
        """The pauses make it likely that a hedge, a bystander or the client's abort comes before the response."""
        case = self.case
        if self.retry == "hedge" or case.cache == "shared":
            await asyncio.sleep(case.chance.choice([0.02, 0.1]))
        if self.is_main:
            case.at_backend.set()
            await case.hold("waiting")
            if (case.event, case.moment) == ("client-abort", "waiting"):
                await asyncio.sleep(0.05)
        if case.answer == "hints":
            self.peer.start({":status": "103", "link": "</a.css>; rel=preload"})
        self.break_at("waiting")

    def send_status(self, status):
        if self.is_grpc:
            self.peer.start(GRPC_HEAD | {"grpc-status": str(GRPC_CODES[status])}, ends=True)
        else:
            self.peer.start({":status": str(status), "content-length": "0"}, ends=True)

    async def send_body(self, content):
        case = self.case
        middle = case.chance.randrange(len(content) or 1)
        await send_in_parts(self.peer, content[:middle], case.chance)
        # A Unix socket has no reset that would tell a cut from the end.
        if (case.source, case.framing) != ("unix", "close"):
            self.break_at("download")
        await send_in_parts(self.peer, content[middle:], case.chance)

    async def respond(self):
        case, content = self.case, self.case.content
        head = {
            ":status": "200",
            "content-type": "text/plain",
            "etag": f'"{case.id}"',
            "x-case": case.id,
            "cache-control": "public, no-cache" if case.cache == "stale" else "public, max-age=600",
        }
        if case.answer == "error-page":
            head[":status"] = "404"
        elif head["etag"] in self.head.get("if-none-match", ""):
            head[":status"] = "304"
        elif "range" in self.head and content:
            head |= {":status": "206", "content-range": case.content_range}
            content = case.partial_content
        head |= {
            "length": {"content-length": str(len(content))},
            "chunked": {},
            "trailers": {"trailer": "x-sum"},
            "close": {"connection": "close"},
        }[case.framing]
        ends = self.head[":method"] == "HEAD" or head[":status"] == "304"
        self.peer.start(head, ends=ends, chunked=case.framing in ("chunked", "trailers"))
        if not ends:
            await self.send_body(content)
            self.peer.end({"x-sum": case.id} if case.framing == "trailers" else {})

    async def respond_to_call(self):
        if self.case.answer == "error-page":
            self.send_status(404)
            return
        self.peer.start(GRPC_HEAD | {"x-case": self.case.id})
        await self.send_body(grpc_message(self.case.content))
        self.peer.end({"grpc-status": "0", "x-sum": self.case.id})

    async def serve_websocket(self):
        head = {":status": "200", "x-case": self.case.id}
        if isinstance(self.peer, HTTP1):
            accept = websocket.accept_value(self.head["sec-websocket-key"])
            head |= {":status": "101", "connection": "upgrade", "upgrade": "websocket", "sec-websocket-accept": accept}
        self.peer.start(head)
        message = websocket.frame(websocket.BINARY, self.case.content)
        try:
            await asyncio.gather(self.receive_frames(), self.send_body(message))
        except (*CUT, AssertionError):
            self.peer.abort()
            raise
        await self.peer.send(websocket.SERVER_CLOSE)
        self.peer.end({})

    async def receive_frames(self):
        count = 0
        async for part in self.peer.body({}):
            assert self.case.sent.startswith(part, count), "wrong bytes in a WebSocket"
            self.break_at("upload")
            count += len(part)
            if count == len(self.case.sent):
                return
        raise ConnectionResetError


class Backends:
    def __init__(self, folder, certificate):
        self.folder, self.certificate = folder, certificate
        self.cases, self.upstreams, self.servers = {}, [], []

    async def start(self):
        for source, role in itertools.product(BACKEND_SOURCES, ROLES):
            upstream = {
                "name": source + role,
                "backends": [await self.listen(source), await self.listen(source)],
                "protocol": PROTOCOLS.get(source, "http1"),
                "health": {"type": "none"},
                "ejection": {"consecutiveFailures": 0, "excessPercent": 0},
                "retryPolicy": {"minimumPerSecond": 1000},
                "limits": {"requests": 1, "queueTimeout": "60s"} if "narrow" in role else {},
                "timeouts": {"keepAlive": "2s", "connect": "60s"},
            }
            if "tls" in source:
                upstream["tls"] = {"verify": False}
            if source in FASTCGI_SOURCES:
                upstream["root"] = fastcgi.ROOT
            self.upstreams.append(upstream)

    async def listen(self, source):
        def accept(reader, writer):
            spawn(self.serve_connection(source, reader, writer))

        if "unix" in source:
            path = self.folder / f"{len(self.servers)}.sock"
            self.servers.append(await asyncio.start_unix_server(accept, path))
            return f"unix:{path}"
        context = None
        if "tls" in source:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*self.certificate)
            context.set_alpn_protocols(["h2", "http/1.1"] if source in HTTP2_SOURCES else ["http/1.1"])
        self.servers.append(server := await asyncio.start_server(accept, "127.0.0.1", 0, ssl=context))
        return f"127.0.0.1:{server.sockets[0].getsockname()[1]}"

    async def serve_connection(self, source, reader, writer):
        tls = writer.get_extra_info("ssl_object")
        is_http2 = tls.selected_alpn_protocol() == "h2" if tls else source in HTTP2_SOURCES
        if is_http2:
            await HTTP2(reader, writer, self.serve_request).run()
        elif source in FASTCGI_SOURCES:
            await self.serve_request(fastcgi.FastCGI(reader, writer))
        else:
            while await self.serve_request(HTTP1(reader, writer)):
                pass
        writer.close()

    async def serve_request(self, peer):
        """Returns whether the connection can take another request."""
        case = None
        try:
            head = await peer.head()
            case = self.cases.get(head.get("x-case"))
            if case and head[":path"] != "/auth":
                return await Attempt(peer, head, case).serve()
            # The pause lets a part of the body arrive while the gateway waits for the verdict.
            await asyncio.sleep(0.01)
            peer.start({":status": "200" if head.get("x-pass") == "yes" else "401", "content-length": "0"}, ends=True)
        except CUT:
            return False
        except (AssertionError, KeyError, ValueError) as error:
            report(f"backend: {error}", case)
            peer.abort()
            return False
        return True
