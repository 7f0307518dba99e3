"""Clients of every kind. They share connections, so that what one request leaves behind meets the next."""

import asyncio
import collections
import contextlib
import itertools
import ssl

import websocket
from factors import HTTP2_CLIENTS, REQUESTS_WITH_BODY
from http1 import HTTP1
from http2 import HTTP2
from peers import CUT, HOST, send_in_parts, spawn


class Clients:
    def __init__(self, node):
        self.node = node
        self.idle, self.shared = collections.defaultdict(list), collections.defaultdict(list)

    async def open_connection(self, kind):
        if kind not in ("tls", "h2"):
            return await asyncio.open_connection("127.0.0.1", self.node.plain_port)
        context = ssl.create_default_context(cafile=self.node.certificate.path)
        context.set_alpn_protocols(["h2" if kind == "h2" else "http/1.1"])
        return await asyncio.open_connection("127.0.0.1", self.node.tls_port, ssl=context, server_hostname=HOST)

    async def connect(self, kind):
        if kind in HTTP2_CLIENTS:
            return await self.open_stream(kind)
        while self.idle[kind]:
            if (peer := self.idle[kind].pop()).is_open:
                return peer
            peer.abort()
        return HTTP1(*await self.open_connection(kind), "1.0" if kind == "h1.0" else "1.1")

    async def open_stream(self, kind):
        connection = next((connection for connection in self.shared[kind] if connection.is_open), None)
        if not connection:
            connection = HTTP2(*await self.open_connection(kind))
            self.shared[kind].append(connection)
            spawn(connection.run())
        # An extended CONNECT is allowed only after the server's settings.
        await connection.settled.wait()
        return connection.open_stream()

    def close(self):
        for pool in (self.idle, self.shared):
            for connection in itertools.chain(*pool.values()):
                connection.writer.close()
            pool.clear()

    async def ask(self, case, *, is_main=False, etag=None):
        """Sends the case's main request, or else a bystander."""
        exchange = Exchange(case, await self.connect(case.client), is_main=is_main)
        await exchange.run(exchange.request_head(self.node.api_key, etag))
        if not exchange.ended_cleanly:
            exchange.peer.abort(resets=False)
        elif isinstance(exchange.peer, HTTP1):
            self.idle[case.client].append(exchange.peer)
        return exchange


class Exchange:
    """A request, and as much of its response as has arrived."""

    def __init__(self, case, peer, *, is_main):
        self.case, self.peer, self.is_main = case, peer, is_main
        self.request = case.request if is_main else "GET"
        self.has_body, self.is_websocket = self.request in REQUESTS_WITH_BODY, self.request == "websocket"
        self.head, self.status, self.body = {}, 0, bytearray()
        self.cut, self.has_left, self.is_sent = None, False, not self.has_body
        self.may_send = asyncio.Event()

    @property
    def is_tunnel(self):
        return self.is_websocket and self.status == (101 if isinstance(self.peer, HTTP1) else 200)

    @property
    def ended_cleanly(self):
        if self.is_websocket and isinstance(self.peer, HTTP1) == self.is_tunnel:
            # An upgraded connection cannot be reused, and the stream of a refused CONNECT is still open.
            return False
        closes = self.head.get("connection", "close" if self.case.client == "h1.0" else "") == "close"
        return self.is_sent and not (self.cut or self.has_left or closes)

    def request_head(self, api_key, etag):
        case = self.case
        head = {
            ":method": self.request if self.request.isupper() else "GET",
            ":path": case.path,
            "te": "trailers",
            "x-case": case.id,
            "x-pass": "no" if self.is_main and case.auth == "refused" else "yes",
        }
        optional_fields = [
            (case.auth == "key", {"apikey": api_key}),
            (case.compression != "off", {"accept-encoding": case.compression}),
            (case.client == "h1.0", {"connection": "keep-alive"}),
            (not self.is_main, {"x-bystander": "1"}),
            (self.request == "range", {"range": f"bytes={case.first}-{case.last}"}),
            (self.request == "conditional", {"if-none-match": etag or f'"{case.id}"'}),
            (self.request == "grpc", {":method": "POST", "content-type": "application/grpc"}),
            (self.is_websocket, self.handshake()),
            (self.has_body and case.upframing == "length", {"content-length": str(len(case.sent))}),
            (self.has_body and case.expect != "no", {"expect": "100-continue"}),
        ]
        for applies, fields in optional_fields:
            if applies:
                head |= fields
        return head

    def handshake(self):
        fields = {"sec-websocket-version": "13"}
        if isinstance(self.peer, HTTP1):
            return fields | {"connection": "upgrade", "upgrade": "websocket", "sec-websocket-key": websocket.KEY}
        return fields | {":method": "CONNECT", ":protocol": "websocket"}

    async def run(self, head):
        sending = spawn(self.send())
        try:
            ends = not self.has_body and not self.is_websocket
            self.peer.start(head, ends=ends, chunked=self.has_body and self.case.upframing != "length")
            await self.receive_head()
            await self.receive_body()
        except CUT as error:
            self.cut = str(error)[:40] or type(error).__name__
        finally:
            sending.cancel()
        if self.is_tunnel and not self.cut:
            with contextlib.suppress(*CUT):
                self.peer.end({})

    async def reach(self, moment):
        if not self.is_main:
            return
        if (self.case.event, self.case.moment) == ("client-abort", moment):
            self.has_left = True
            self.peer.abort(resets=self.case.chance.random() < 0.5)
            raise ConnectionResetError
        await self.case.hold(moment)

    async def send(self):
        case = self.case
        with contextlib.suppress(*CUT):
            if self.has_body:
                if case.expect == "waits" and case.sent:
                    await self.may_send.wait()
                await self.send_bytes()
                self.peer.end({"x-sum": case.id} if case.upframing == "trailers" else {})
                self.is_sent = True
            await case.at_backend.wait()
            await self.reach("waiting")
            if self.is_websocket:
                await self.may_send.wait()
                await self.send_bytes()

    async def send_bytes(self):
        sent, chance = self.case.sent, self.case.chance
        middle = chance.randrange(len(sent) or 1)
        await send_in_parts(self.peer, sent[:middle], chance)
        await self.reach("upload")
        await send_in_parts(self.peer, sent[middle:], chance)

    async def receive_head(self):
        while (head := await self.peer.head())[":status"] in ("100", "103"):
            assert self.case.client != "h1.0", "an HTTP/1.0 client gets an interim response"
            if self.has_body:
                self.may_send.set()
        self.head, self.status = head, int(head[":status"])
        if self.is_tunnel:
            self.may_send.set()

    async def receive_body(self):
        is_slow = self.is_main and self.case.pace == "slow"
        if is_slow:
            await asyncio.sleep(0.15)
        await self.reach("download")
        async for part in self.peer.body(self.head, is_empty=self.request == "HEAD" or self.status == 304):
            self.body += part
            if is_slow:
                await asyncio.sleep(self.case.chance.choice([0, 0, 0.003]))
