#!/usr/bin/env python3
"""Writes seeds: seeds.py TARGET FOLDER. For request, response and chunked they are the messages of the vector files."""
import contextlib
import hashlib
import pathlib
import ssl
import struct
import sys

CORPUS = pathlib.Path(__file__).resolve().parent.parent / "Corpus"
sys.path.insert(0, str(CORPUS / "http"))
import vectors  # noqa: E402

SIGNATURE = b"\r\n\r\n\0\r\nQUIT\n"
INTRODUCTIONS = [
    b"PROXY TCP4 192.0.2.7 203.0.113.1 49152 443\r\n",
    b"PROXY TCP6 2001:db8::7 2001:db8::1 49152 443\r\n",
    b"PROXY UNKNOWN\r\n",
    SIGNATURE + b"\x20\0\0\0",
    SIGNATURE + b"\x21\x11\0\x0c" + bytes(range(12)),
    SIGNATURE + b"\x21\x21\0\x24" + bytes(range(36)),
    SIGNATURE + b"\x21\x31\0\xd8" + bytes(range(216)),
]

# Of a name server: how many records, and the records themselves. 0xC00C leads to the name that was asked for.
SERVICE = b"\xc0\x0c\0\x21\0\1\0\0\0\x05\0\x0a\0\1\0\2\x1f\x90\1a\xc0\x17"
ANSWERS = [
    b"\1\0\0" + b"\xc0\x0c\0\1\0\1\0\0\0\x3c\0\4\x0a\0\0\1",
    b"\1\0\0" + b"\xc0\x0c\0\x1c\0\1\0\0\0\x3c\0\x10\xfd" + bytes(14) + b"\1",
    b"\2\0\0" + b"\xc0\x0c\0\5\0\1\0\0\0\1\0\4\1b\xc0\x17" + b"\1b\xc0\x17\0\1\0\1\0\0\0\1\0\4\x0a\0\0\2",
    b"\1\0\1" + SERVICE + b"\1a\xc0\x17\0\1\0\1\0\0\0\1\0\4\x0a\0\0\3",
    b"nameserver 10.0.0.1\nsearch a.example b.example\n10.0.0.2 app app.internal\n",
]


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def block(*fields):
    """Literals without indexing."""
    return b"".join(b"\0" + bytes([len(name)]) + name + bytes([len(value)]) + value for name, value in fields)


GET = [(b":method", b"GET"), (b":scheme", b"https"), (b":authority", b"test"), (b":path", b"/a?b")]
POST = [(b":method", b"POST"), *GET[1:]]
CONNECT = [(b":method", b"CONNECT"), (b":protocol", b"websocket"), *GET[1:]]
SETTINGS = frame(4, 0, 0)
# The first byte of each says in which pieces it comes.
STREAMS = [
    b"\xff" + SETTINGS + frame(1, 5, 1, bytes([0x82, 0x84, 0x87, 0x41, 4]) + b"test"),
    b"\x10" + SETTINGS + frame(1, 5, 1, block(*GET, (b"cookie", b"a=1"), (b"cookie", b"b=2"), (b"host", b"TEST"))),
    b"\xff" + SETTINGS + frame(1, 4, 1, block(*POST)) + frame(0, 0, 1, b"abc") + frame(1, 5, 1, block((b"x", b"1"))),
    b"\xff" + SETTINGS + frame(1, 4, 1, block(*POST, (b"content-length", b"3"))) + frame(0, 9, 1, b"\1abc\0"),
    b"\xff" + SETTINGS + frame(1, 4, 1, block(*CONNECT, (b"sec-websocket-version", b"13"))) + frame(0, 1, 1, b"abc"),
    b"\x40" + frame(4, 0, 0, b"\0\4\0\0\0\1") + frame(1, 1, 3, block(*GET)) + frame(9, 4, 3, block((b"x", b"y" * 100))),
    b"\xff" + SETTINGS + frame(6, 0, 0, bytes(8)) + frame(8, 0, 0, b"\0\0\0\1") + frame(3, 0, 1, bytes(4)) + frame(7, 0, 0, bytes(8)),
    b"\xff" + SETTINGS + frame(16, 0, 0, b"\0\0\0\1u=1, i") + frame(1, 5, 1, block(*GET, (b"priority", b"u=0"))),
    b"\xff" + SETTINGS + frame(1, 0x2D, 1, b"\1\0\0\0\1\x0f" + block(*GET) + b"\0") + frame(2, 0, 3, b"\0\0\0\3\x0f"),
    b"\xff" + SETTINGS + frame(1, 5, 1, block(*GET, (b"host", b"test:443"), (b"x", b" y "))) + frame(0, 1, 1, b"late"),
    b"\x10" + SETTINGS + frame(1, 4, 3, block(*POST, (b"content-length", b"99"))) + frame(0, 1, 3, b"abc" * 9),
]
OK = [(b":status", b"200")]
# To the five requests of FuzzHTTP2Backend.swift, whose streams are 1, 3, 5, 7 and 9.
DATABASE_REPLIES = [
    b"\x10\x03\0\0\0\x0a8\0" + b"\x10\0\0\2\xfeclient_ed25519\0" + b"\2\0\0\4\1\3" + b"\3\0\0\5\0\0\0",
    b"\x10\x03\0\0\0\x0a8\0" + b"\x0b\0\0\2\xff\x15\x04#28000no",
    b"\x10R\0\0\0\x08\0\0\0\0" + b"S\0\0\0\x08a\0b\0" + b"Z\0\0\0\5I",
    b"\x10E\0\0\0\x10C57P03\0Mno\0\0",
]
REPLIES = [
    b"\x11" + SETTINGS + frame(1, 4, 9, block(*OK, (b"sec-websocket-accept", b"x"))) + frame(0, 1, 9, b"abc"),
    b"\xff" + frame(4, 0, 0, b"\0\6\0\0\1\0\0\x08\0\0\0\1") + frame(4, 1, 0) + frame(7, 0, 0, b"\0\0\0\1\0\0\0\x0d"),
    b"\xff" + SETTINGS + frame(1, 4, 1, block(*OK, (b"content-length", b"3"))) + frame(0, 1, 1, b"abc"),
    b"\x10" + SETTINGS + frame(1, 4, 1, block((b":status", b"103"), (b"link", b"</a>"))) + frame(1, 5, 1, block(*OK)),
    b"\xff" + SETTINGS + frame(1, 5, 3, block(*OK, (b"content-length", b"9"))) + frame(7, 0, 0, b"\0\0\0\3" + bytes(4)),
    b"\xff" + SETTINGS + frame(1, 4, 5, block(*OK, (b"content-type", b"application/grpc")))
    + frame(0, 0, 5, bytes(5)) + frame(1, 5, 5, block((b"grpc-status", b"0"))),
    b"\x80" + frame(4, 0, 0, b"\0\3\0\0\0\1") + frame(3, 0, 7, b"\0\0\0\7") + frame(1, 5, 1, block((b":status", b"304"))),
    b"\xff" + SETTINGS + frame(1, 0, 7, block(*OK)) + frame(9, 4, 7, block((b"x", b"y" * 100))) + frame(0, 9, 7, b"\1abc\0"),
]
CLAIMS = b'{"iss":"https://id","aud":["shop","a"],"exp":1e10,"scope":"a b","realm_access":{"roles":["x"]}}'
HEADERS = [b'{"alg":"RS256","kid":"1"}', b'{"alg":"none"}', b'{"alg":"HS512","crit":["exp"]}', b'{"alg":"ES256"}']
TOKENS = [bytes([len(head)]) + head + CLAIMS for head in HEADERS]
# An encoded TLSRecordState, and then each record's type, padding, length and content.
RECORDS = [
    bytes([version, cipher, 14, 0, 0, 0]) + (bytes(range(92)) + bytes(8)) * 2 + records
    for version in (3, 4) for cipher in range(3)
    for records in (b"\x17\3\0\2hi\x15\0\0\2\1\0", b"\x16\0\0\5\x18\0\0\1\1\x17\0\x40\0" + bytes(1 << 14),
                    b"\x16\0\0\4\1\0\0\0\xff\0\0\6\x17\3\3\0\1x")
]
JSON5 = [
    rb'{"a": [1, -0, 2.5e-3, 1e400, 9223372036854775808, true, false, null], "b": "\n\u00e9\ud83d\ude00\/"}',
    b"// a\n{$k\\u0041: 'x\\\r\n\\x41\\0', /* b */ n: [+1, .5, 5., -0xFF, Infinity, -NaN,], n: {},}",
    "\ufeff{\u00e9\u2028:\u00a0\u201cx\u201d}".encode(),
    b"[" * 64 + b"]" * 64,
]
# Rules for certificates, an identity with a chain of one certificate, and an admission.
IDENTITIES = [
    b"CN = a\\, b,O=Example+OU=ops",
    b"URI:spiffe://example.org/*,DNS:*.example.org,email:*@example.org,issuer:CN=Ops CA",
    b"CN=a\n\n\nCN=Ops CA\nDNS:a.example.org \n" + bytes(40),
    bytes(64),
]
# An expression, and then one text on each line.
REGEXES = [
    b"^/api/v[0-9]+/(a|bc)*$\n/api/v12/abc\n/api/v/",
    b"(a?b){2,4}[^x-z-].\nabbcd\nb",
    b"(?:\\d{1,3}\\.){3}[\\w\\-]+?\\S\\$\n1.2.3.a-b$",
    b".*\\.(png|jpg|)\na.png\na.gif",
    b"(a*|b){3,}c+\naabbc",
    b"[a-f]{128}\nabc",
]
METHODS = ["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH", "CONNECT", "TRACE", "OTHER"]


def client_hello(name):
    sent = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname=name).do_handshake()
    return sent.read()


def released(*kinds):
    files = sorted(CORPUS.glob("released/*/formats.txt"))
    samples = [line.split() for file in files for line in file.read_text().splitlines()]
    return [bytes.fromhex(sample[-1]) for sample in samples if sample[0] in kinds]


def prefixed(*messages):
    return b"".join(struct.pack("<I", len(message)) + message for message in messages)


def state_commands():
    commands = released("command", "change")
    logs = [prefixed(*commands[start:start + count]) for count in (1, 6) for start in range(0, len(commands), count)]
    # The released samples lack these kinds. Zeros decode as empty strings and lists, once their length fits.
    others = [prefixed(bytes([6, kind]) + start + bytes(count))
              for kind in (19, 20, 21, 22, 30, 155) for count in range(8, 48)
              for start in (prefixed(b"a"), prefixed(b"a") + b"\1", b"\1\0\0\0" + prefixed(b"a", b"a.example"), b"\1", b"")]
    return logs + others + released("state")


def tunnel_handovers():
    keys = b"\1" + RECORDS[-1][:206] + b"\1\0\0" + prefixed(b"\x17\3", b"CN=a")
    session = prefixed(keys, b"plaintext", b"unsent")
    tunnel, = released("upgraded-tunnel")
    move = next(note[22:] for note in released("note") if note[1] == 135)
    return [keys, tunnel, tunnel + b"\1" + session, tunnel * 2 + b"\0\1" + session,
            move, move + b"\1\0\0\0" + bytes(36) + session, *released("guarded-tunnel")]


def guard_messages():
    """The target adds the signatures."""
    contents = [struct.pack("<BQQII", 1, 2, 3, 0, 64), struct.pack("<BII", 2, 0, 3) + prefixed(b"abc"),
                struct.pack("<BII", 2, 1200, 1203) + prefixed(b"abc"), struct.pack("<BQ", 3, 2)]
    return [*released("order", "guard-report"), *(notice[:-8] for notice in released("notice")),
            *(struct.pack("<BQQ", 0xb1, 1, 2) + content for content in contents),
            struct.pack("<BQ", 0xb2, 1) + prefixed(b"\x45" + bytes(39))]


def fastcgi_responses() -> list[bytes]:
    def record(kind: int, content: bytes, padding: int = 0) -> bytes:
        return struct.pack(">BBHHBB", 1, kind, 1, len(content), padding, 0) + content + bytes(padding)

    heads = [b"Content-Type: a/b\r\n\r\n", b"Status: 404 No\nContent-Length: 2\n\n", b"Location: /\r\nA: b\r\n\r\n"]
    ends = [b"", record(7, b"warning", 1) + record(6, b"") + record(3, bytes(8))]
    return [record(6, head[:5], 3) + record(6, head[5:] + b"hi") + end for head in heads for end in ends]


def route_tests():
    requests = ["'http://a.test/old/1?x'", "'http://www.a.test/split'", "'tcp://a.test:5432'",
                "{url: 'http://a.test/api/1', consumer: 'acme', groups: ['ops'], client: '10.0.0.1'}",
                "{url: 'http://a.test/api', claims: {sub: 'anna', groups: ['ops'], mail: {a: [1.5, null]}}}",
                "{url: 'http://a.test/api', consumer: 'sso/anna'}", "{url: 'http://a.test/api', headers: {Accept: 'text/html'}}",
                "{url: 'https://a.test/cert', certificate: 'OU=ops,DNS:a.test,issuer:CN=CA'}",
                "{url: 'http://a.test/split', method: 'POST', headers: {Cookie: ['s=1', 't=2'], Origin: 'https://a.test'}}"]
    expectations = ["route: null, status: 404, upstream: null",
                    "route: 'a', upstream: ['app', 'beta'], path: '/v2', requestHeaders: {Host: 'a.test'}, responseHeaders: {Server: null}"]
    return [f"{{cases: [{{name: 'a', request: {request}, expect: {{{expect}}}}}]}}".encode()
            for request in requests for expect in expectations]


def main():
    target, folder = sys.argv[1], pathlib.Path(sys.argv[2])
    folder.mkdir(parents=True, exist_ok=True)
    made = {"proxy-header": INTRODUCTIONS, "dns": ANSWERS, "http2-frontend": STREAMS, "http2-backend": REPLIES,
            "probes": REPLIES + DATABASE_REPLIES, "json5": JSON5, "regex": REGEXES, "state-commands": state_commands(),
            "frames": released("frame"), "migration": released("note", "records", "legacy"),
            "client-identity": IDENTITIES, "route-tests": route_tests(),
            "tunnel-handover": tunnel_handovers(), "guard-messages": guard_messages(),
            "convert": [path.read_bytes() for path in (pathlib.Path(__file__).parents[1] / "Corpus/convert").iterdir()],
            "openapi": [path.read_bytes() for path in (pathlib.Path(__file__).parents[1] / "Corpus/openapi").iterdir()],
            "configuration": [path.read_bytes() for path in (pathlib.Path(__file__).parents[2] / "cluster-configs").rglob("*.json5")],
            "fastcgi": fastcgi_responses(), "records": RECORDS, "jwt": TOKENS, "client-hello": [client_hello(name) for name in ("db.Example.org", None)]}
    if target not in ("request", "response", "chunked"):
        for message in made.get(target, []):
            (folder / hashlib.sha1(message).hexdigest()).write_bytes(message)
        return
    name = "responses.vectors" if target == "response" else "requests.vectors"
    for _, method, message in vectors.read(name):
        if target == "response":
            message = bytes([METHODS.index(method)]) + message
        if target == "chunked":
            head, _, message = message.partition(b"\r\n\r\n")
            if b"chunked" not in head.lower():
                continue
        (folder / hashlib.sha1(message).hexdigest()).write_bytes(message)


main()
