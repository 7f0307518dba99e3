"""A case: the bytes that it sends, its route, and what its client and its backends have seen so far."""

import asyncio
import itertools
import random
import struct

import websocket
from factors import CHANGES, FACTORS, FASTCGI_SOURCES, SIZES

TEXT = random.Random(0).randbytes(2_000_000).hex().encode()
ERROR_PAGE = b"Nothing here."
BODY_LIMIT = 70000
BUFFERING = {"off": False, "on": True, "requests": {"responses": False}, "responses": {"requests": False}}
REWRITES = {"none": {}, "prefix": {"rewrite": "/inner"}, "parameter": {"rewrite": {"path": "/users/{user}{rest}"}}}
NUMBERS = itertools.count(1)


def file_content(size):
    return TEXT[size % 977 :][:size]


def grpc_message(payload):
    return struct.pack(">BI", 0, len(payload)) + payload


class Case:
    """Each factor is an attribute.

    Besides its main request, a case may send plain GETs of the same URL. These bystanders fill and check the cache.
    """

    def __init__(self, values, chance):
        vars(self).update(values)
        self.values, self.id, self.chance = values, f"c{next(NUMBERS)}", random.Random(chance.random())
        self.choose_bytes(chance)
        self.timeout = f"{chance.choice([10, 20, 50, 100, 200])}ms"
        self.own_upstream = self.id if self.event == "rename" and self.source != "files" else None
        self.attempts = self.deliveries = self.mirrored = 0
        self.was_cut = False
        self.at_backend, self.at_mirror = asyncio.Event(), asyncio.Event()
        self.ready_for_change, self.changed = asyncio.Event(), asyncio.Event()

    def __str__(self):
        options = ",".join(f"{name}={value}" for name, value in self.values.items() if value != FACTORS[name][0])
        return f"[{options}] {self.id}, {len(self.sent)} up, {len(self.content)} down"

    def choose_bytes(self, chance):
        start, size = chance.randrange(900_000), chance.choice(SIZES[self.download])
        self.sent = TEXT[start + 7 :][: chance.choice(SIZES[self.upload])]
        self.content = file_content(size) if self.source == "files" else TEXT[start:][:size]
        if self.request == "grpc":
            self.sent = grpc_message(self.sent)
        elif self.request == "websocket":
            self.sent = websocket.client_frames(self.sent)
        self.first, self.last = sorted(chance.randrange(size or 1) for _ in range(2))
        rest = f"{size}{chance.choice(['', '-packed'])}.txt?q=%2F"
        self.path = f"/{self.id}/a%20b/{rest}"
        self.target = {"none": self.path, "prefix": f"/inner/{rest}", "parameter": f"/users/a%20b/{rest}"}[self.rewrite]

    @property
    def content_range(self):
        return f"bytes {self.first}-{self.last}/{len(self.content)}"

    @property
    def partial_content(self):
        return self.content[self.first : self.last + 1]

    @property
    def is_buffered(self):
        is_wanted = self.buffering in ("on", "requests") and self.request not in ("grpc", "websocket")
        return is_wanted or self.source in FASTCGI_SOURCES

    @property
    def is_kept(self):
        """Whether the gateway keeps the whole request, as it must for a retry or a mirror."""
        return self.is_buffered or len(self.sent) < 30000

    @property
    def upstream(self):
        """Cases that break connections have an upstream apart, where they cannot excuse the failures of others."""
        if self.limit == "queue":
            return f"{self.source}-rough-narrow"
        is_rough = self.retry == "dropped" or self.event == "backend-abort" or self.answer == "early"
        return f"{self.source}-rough" if is_rough else self.source

    def route(self, site):
        route = {
            "path": f"/{self.id}/{{user}}",
            "compression": self.compression != "off",
            "auth": {"none": [], "key": ["key"]}.get(self.auth, ["sso"]),
        }
        if self.source == "files":
            return route | {"files": str(site)}
        route |= {
            "upstream": self.own_upstream or self.upstream,
            "cache": self.cache != "off",
            "errors": {"404": {"body": ERROR_PAGE.decode(), "backends": True}},
            "buffering": BUFFERING[self.buffering],
            "retryPolicy": self.retry_policy(),
        }
        if self.mirror == "on":
            route["mirror"] = {"upstream": f"{self.source}-mirror", "percent": 100}
        limits = {
            "total": {"timeouts": {"total": self.timeout}},
            "idle": {"timeouts": {"idle": self.timeout, "response": self.timeout}},
            "body": {"limits": {"bodyBytes": BODY_LIMIT}},
        }
        return route | REWRITES[self.rewrite] | limits.get(self.limit, {})

    def retry_policy(self):
        policy = {}
        if self.retry == "hedge":
            policy["hedgeDelay"] = "8ms"
        if (self.request, self.retry) == ("grpc", "status"):
            policy["grpcStatuses"] = ["UNAVAILABLE"]
        if self.limit == "try":
            policy["tryTimeout"] = self.timeout
        return policy

    async def hold(self, moment):
        """Holds the request at its moment until the configuration has been applied or the node upgraded."""
        if self.moment == moment and self.event in CHANGES:
            self.ready_for_change.set()
            await self.changed.wait()
