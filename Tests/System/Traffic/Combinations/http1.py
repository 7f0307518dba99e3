"""Either end of an HTTP/1 connection."""

import re

from peers import HOST, Connection, as_head, field_lines

START_LINE = re.compile(r"HTTP/1\.[01] (?P<status>\d{3}) .*\r\n|(?P<method>[A-Z]+) (?P<path>\S+) HTTP/1\.1\r\n")


class HTTP1(Connection):
    def __init__(self, reader, writer, version="1.1"):
        super().__init__(reader, writer)
        self.version, self.sends_chunks = version, False

    async def line(self):
        return (await self.reader.readuntil(b"\r\n")).decode("latin-1")

    async def fields(self):
        fields = []
        while line := (await self.line()).strip():
            name, value = line.split(":", 1)
            fields.append((name.lower(), value.strip()))
        return as_head(fields)

    async def head(self):
        line = await self.line()
        found = START_LINE.fullmatch(line)
        assert found, f"a message starts with {line[:40]!r}"
        self.trailers = {}
        return {f":{name}": value for name, value in found.groupdict().items() if value} | await self.fields()

    async def body(self, head, *, is_empty=False):
        if is_empty:
            return
        if "transfer-encoding" in head:
            assert "content-length" not in head, "a message has both chunks and a length"
            assert self.version == "1.1", "an HTTP/1.0 client gets chunks"
            while size := int(await self.line(), 16):
                yield (await self.reader.readexactly(size + 2))[:-2]
            self.trailers = await self.fields()
        elif "content-length" in head or ":method" in head:
            for left in range(int(head.get("content-length", 0)), 0, -32768):
                yield await self.reader.readexactly(min(left, 32768))
        else:
            while part := await self.reader.read(65536):
                yield part

    def start(self, head, *, chunked=False, **_):
        if ":status" in head:
            line = f"HTTP/1.1 {head[':status']} Fine"
        else:
            line = f"{head[':method']} {head[':path']} HTTP/{self.version}"
            head = {"host": HOST} | head
        self.sends_chunks = chunked
        framing = {"transfer-encoding": "chunked"} if chunked else {}
        self.write(f"{line}\r\n{field_lines(head | framing)}\r\n".encode())

    async def send(self, data):
        self.write(b"%x\r\n%s\r\n" % (len(data), data) if self.sends_chunks else data)
        await self.writer.drain()

    def end(self, trailers):
        if self.sends_chunks:
            self.write(f"0\r\n{field_lines(trailers)}\r\n".encode())
