"""The responder's end of a FastCGI connection, which carries one request."""

import struct

from peers import Connection, field_lines

BEGIN_REQUEST, END_REQUEST, PARAMS, STDIN, STDOUT, STDERR = 1, 3, 4, 5, 6, 7
HEADER = struct.Struct(">BBHHBx")
RESPONDER_WITHOUT_KEEP_CONN = struct.pack(">HB5x", 1, 0)
MAX_CONTENT_BYTES = 65535
ROOT = "/srv"


def split_length(data):
    return (data[0], data[1:]) if data[0] < 128 else (int.from_bytes(data[:4]) & 0x7FFFFFFF, data[4:])


def decode_variables(data):
    variables = {}
    while data:
        name_length, data = split_length(data)
        value_length, data = split_length(data)
        end = name_length + value_length
        variables[data[:name_length].decode()] = data[name_length:end].decode("latin-1")
        data = data[end:]
    return variables


class FastCGI(Connection):
    request_id = None

    async def read_record(self, expected_kind):
        version, kind, self.request_id, length, padding = HEADER.unpack(await self.reader.readexactly(HEADER.size))
        assert (version, kind) == (1, expected_kind), f"a record of version {version} and type {kind} is out of place"
        return (await self.reader.readexactly(length + padding))[:length]

    def write_record(self, kind, content):
        padding = -len(content) % 8
        self.write(HEADER.pack(1, kind, self.request_id, len(content), padding) + content + bytes(padding))

    async def head(self):
        assert await self.read_record(BEGIN_REQUEST) == RESPONDER_WITHOUT_KEEP_CONN, "wrong role or flags"
        variables = {}
        # Like php-fpm, this cannot read a pair that continues in the next record.
        while content := await self.read_record(PARAMS):
            variables |= decode_variables(content)
        assert variables["SCRIPT_FILENAME"] == f"{ROOT}/index.php", f"the script is {variables['SCRIPT_FILENAME']}"
        assert variables["QUERY_STRING"] == variables["REQUEST_URI"].partition("?")[2], "wrong QUERY_STRING"
        head = {":method": variables["REQUEST_METHOD"], ":path": variables["REQUEST_URI"]}
        for name, value in variables.items():
            if name.startswith("HTTP_") or (name == "CONTENT_LENGTH" and value):
                head[name.removeprefix("HTTP_").lower().replace("_", "-")] = value
        return head

    async def body(self, head):
        count = 0
        while content := await self.read_record(STDIN):
            count += len(content)
            yield content
        assert count == int(head.get("content-length", 0)), "the input ends at another length than CONTENT_LENGTH"

    def start(self, head, *, ends=False, **_):
        assert head[":status"] >= "200", "a FastCGI server is asked for an interim response"
        self.write_record(STDOUT, f"Status: {head[':status']} Fine\r\n{field_lines(head)}\r\n".encode())
        if ends:
            self.end({})

    async def send(self, data):
        for start in range(0, len(data), MAX_CONTENT_BYTES):
            self.write_record(STDOUT, data[start : start + MAX_CONTENT_BYTES])
        if len(data) == 1:
            self.write_record(STDERR, b"This must not become a part of the response.")
        await self.writer.drain()

    def end(self, _trailers):
        self.write_record(STDOUT, b"")
        self.write_record(END_REQUEST, bytes(8))
