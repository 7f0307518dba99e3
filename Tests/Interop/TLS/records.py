"""Checks the record layer of a node with every cipher suite, against libssl and against records made by hand."""

import contextlib
import random
import sys
import tempfile
from collections.abc import Callable, Iterator
from ctypes import c_size_t
from pathlib import Path

from echo_gateway import SUITES, Gateway, Suite, echo_gateway
from lab.checks import CheckError, check
from libssl import Client, call, pointer
from raw_records import ALERT, CHANGE_CIPHER_SPEC, DATA, HANDSHAKE, RawClient, header

UNEXPECTED_MESSAGE, BAD_RECORD_MAC, RECORD_OVERFLOW = 10, 20, 22
ILLEGAL_PARAMETER, DECODE_ERROR, PROTOCOL_VERSION = 47, 50, 70
LIMIT = 1 << 14
BYTES = random.Random(1).randbytes(300_000)
# Debian 12 has no FIPS provider, so another module is loaded under its name.
FIPS_CONFIGURATION = """
openssl_conf = init
[init]
providers = providers
[providers]
default = default_provider
fips = fips_provider
[default_provider]
activate = 1
[fips_provider]
module = legacy.so
activate = 1
"""
Violations = dict[str, tuple[int, Callable[[RawClient], bytes]]]


def flipped(record: bytes, index: int) -> bytes:
    changed = bytearray(record)
    changed[index] ^= 1
    return bytes(changed)


VIOLATIONS: Violations = {
    "a changed tag": (BAD_RECORD_MAC, lambda c: flipped(c.seal(DATA, b"x"), -1)),
    "a changed first byte": (BAD_RECORD_MAC, lambda c: flipped(c.seal(DATA, b"x"), 5)),
    "a skipped record": (BAD_RECORD_MAC, lambda c: [c.seal(DATA, b"x"), c.seal(DATA, b"y")][1]),
    "a replayed record": (BAD_RECORD_MAC, lambda c: c.seal(DATA, b"") * 2),
    "a record shorter than its tag": (BAD_RECORD_MAC, lambda _: header(DATA, 15) + bytes(15)),
    "a record without a body": (BAD_RECORD_MAC, lambda _: header(DATA, 0)),
    "too much content": (RECORD_OVERFLOW, lambda c: c.seal(DATA, bytes(LIMIT + 1))),
    "the header of a huge record": (RECORD_OVERFLOW, lambda _: header(DATA, 0xFFFF)),
    "an unknown type": (UNEXPECTED_MESSAGE, lambda c: c.seal(24, b"x")),
    "a protected change_cipher_spec": (UNEXPECTED_MESSAGE, lambda c: c.seal(CHANGE_CIPHER_SPEC, b"\1")),
    "a plain change_cipher_spec": (UNEXPECTED_MESSAGE, lambda _: header(CHANGE_CIPHER_SPEC, 1) + b"\1"),
    "an empty alert": (UNEXPECTED_MESSAGE, lambda c: c.seal(ALERT, b"")),
    "half an alert": (DECODE_ERROR, lambda c: c.seal(ALERT, b"\1")),
    "two alerts in a record": (DECODE_ERROR, lambda c: c.seal(ALERT, b"\1\0\1\0")),
    "an empty handshake record": (UNEXPECTED_MESSAGE, lambda c: c.seal(HANDSHAKE, b"")),
    "a session ticket": (UNEXPECTED_MESSAGE, lambda c: c.seal(HANDSHAKE, b"\4\0\0\0")),
    "a flood of empty records": (UNEXPECTED_MESSAGE, lambda c: b"".join(c.seal(DATA, b"") for _ in range(33))),
    "a flood of warnings": (UNEXPECTED_MESSAGE, lambda c: b"".join(c.seal(ALERT, b"\1\x5a") for _ in range(33))),
}
TLS13_VIOLATIONS: Violations = {
    "too much padding": (RECORD_OVERFLOW, lambda c: c.seal(DATA, b"x", padding=LIMIT)),
    "nothing but padding": (UNEXPECTED_MESSAGE, lambda c: c.seal(0, b"", padding=9)),
    "a plain alert": (UNEXPECTED_MESSAGE, lambda _: header(ALERT, 2) + b"\1\0"),
    "a changed version": (BAD_RECORD_MAC, lambda c: flipped(c.seal(DATA, b"x"), 2)),
    "a ClientHello": (UNEXPECTED_MESSAGE, lambda c: c.seal(HANDSHAKE, b"\1\0\0\0")),
    "an unknown key update": (ILLEGAL_PARAMETER, lambda c: c.seal(HANDSHAKE, b"\x18\0\0\1\2")),
    "a long key update": (DECODE_ERROR, lambda c: c.seal(HANDSHAKE, b"\x18\0\0\2\0\0")),
    "two key updates in a record": (UNEXPECTED_MESSAGE, lambda c: c.seal(HANDSHAKE, b"\x18\0\0\1\0" * 2)),
    "data inside a key update": (UNEXPECTED_MESSAGE, lambda c: c.seal(HANDSHAKE, b"\x18\0") + c.seal(DATA, b"x")),
    "the old key": (BAD_RECORD_MAC, lambda c: c.seal(HANDSHAKE, b"\x18\0\0\1\0") + c.seal(DATA, b"x")),
    "a flood of key updates": (UNEXPECTED_MESSAGE, lambda c: b"".join(c.key_update() for _ in range(33))),
}
TLS12_VIOLATIONS: Violations = {
    "a changed version": (PROTOCOL_VERSION, lambda c: flipped(c.seal(DATA, b"x"), 2)),
    "an unknown alert level": (ILLEGAL_PARAMETER, lambda c: c.seal(ALERT, b"\3\x28")),
    "a key update": (UNEXPECTED_MESSAGE, lambda c: c.seal(HANDSHAKE, b"\x18\0\0\1\0")),
}


@contextlib.contextmanager
def raw(port: int, suite: Suite, what: str, fragment_code: int = 0) -> Iterator[RawClient]:
    try:
        with Client(port, suite, fragment_code=fragment_code) as client:
            yield RawClient(client)
    except Exception as error:
        error.add_note(f"{suite.name}: {what}")
        raise


def check_libssl(gateway: Gateway, suite: Suite) -> None:
    with Client(gateway.tcp, suite) as client:
        for size in (1, 2048, 2049, LIMIT, LIMIT + 1, len(BYTES)):
            client.echo(BYTES[:size])
            if suite.is_tls13:
                call("SSL_key_update", client.ssl, size % 2)
                call("SSL_set_block_padding", client.ssl, c_size_t(512))
        client.echo(b"last")
        client.shut_down()
        session = pointer("SSL_get1_session", client.ssl)
    with Client(gateway.tcp, suite, session=session) as client:
        client.echo(b"again")
        if not call("SSL_session_reused", client.ssl):
            raise CheckError(f"{suite.name}: the session is not resumed")
    with Client(gateway.https, suite, fragment_code=1) as client:
        client.write(b"POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 300000\r\n\r\n" + BYTES)
        if not client.read(2 * len(BYTES)).endswith(BYTES):
            raise CheckError(f"{suite.name}: the response in records of 512 bytes differs")


def check_unusual_records(gateway: Gateway, suite: Suite) -> None:
    with raw(gateway.tcp, suite, "unusual records") as client:
        for byte in client.seal(DATA, b"in pieces"):
            client.socket.sendall(bytes([byte]))
        client.expect(DATA, b"in pieces")
        for _ in range(2):
            empty = b"".join(client.seal(DATA, b"") for _ in range(31)) + client.seal(ALERT, b"\1\x5a")
            client.socket.sendall(empty + client.seal(DATA, bytes(LIMIT)))
            client.expect(DATA, bytes(LIMIT))
        if suite.is_tls13:
            client.socket.sendall(b"".join(client.seal(HANDSHAKE, bytes([byte])) for byte in (24, 0, 0, 1, 1)))
            client.writing.update()
            client.socket.sendall(client.key_update(requests=True) + client.seal(DATA, b"x", padding=LIMIT - 1))
            client.expect(HANDSHAKE, b"\x18\0\0\1\0")
            client.reading.update()
        else:
            client.socket.sendall(client.seal(HANDSHAKE, b"\1\0\0\2\3\3"))
            client.expect(ALERT, b"\1\x64")
            client.socket.sendall(client.seal(DATA, b"x"))
        client.expect(DATA, b"x")
        client.socket.sendall(client.seal(DATA, b"last") + client.seal(ALERT, b"\1\0") + client.seal(DATA, b"late"))
        client.expect(DATA, b"last")
        client.expect(ALERT, b"\1\0")


def check_key_update_for_each_record(gateway: Gateway, suite: Suite) -> None:
    """Java does this from its key limit on, until it has read as far as the answer."""
    with raw(gateway.tcp, suite, "a key update for each record") as client:
        for _ in range(40):
            client.socket.sendall(client.seal(DATA, b"x"))
            client.expect(DATA, b"x")
        client.socket.sendall(b"".join(client.key_update(requests=True) for _ in range(40 + 32)))
        client.socket.sendall(client.seal(DATA, b"y"))
        client.expect(HANDSHAKE, b"\x18\0\0\1\0")
        client.reading.update()
        client.expect(DATA, b"y")
        client.socket.sendall(b"".join(client.key_update() for _ in range(1 + 33)))
        client.expect(ALERT, bytes([2, UNEXPECTED_MESSAGE]))


def check_violations(gateway: Gateway, suite: Suite) -> None:
    for what, (alert, make) in (VIOLATIONS | (TLS13_VIOLATIONS if suite.is_tls13 else TLS12_VIOLATIONS)).items():
        with raw(gateway.https, suite, what) as client:
            client.socket.sendall(make(client))
            client.expect(ALERT, bytes([2, alert]))
    with raw(gateway.https, suite, "more than the negotiated fragment length", fragment_code=1) as client:
        client.socket.sendall(client.seal(DATA, bytes(513)))
        client.expect(ALERT, bytes([2, RECORD_OVERFLOW]))
    with raw(gateway.tcp, suite, "a truncated record") as client:
        client.socket.sendall(client.seal(DATA, b"cut")[:-1])
        client.socket.shutdown(1)
        client.expect(ALERT, bytes([2, DECODE_ERROR]))
    with raw(gateway.tcp, suite, "a fatal alert") as client, contextlib.suppress(ConnectionResetError):
        client.socket.sendall(client.seal(ALERT, b"\2\x28") + client.seal(DATA, b"late"))
        with contextlib.suppress(CheckError):
            raise AssertionError(f"{client.open()} follows")


def check_fallback(binary: str, environment: dict[str, str], when: str) -> None:
    with echo_gateway(binary, environment) as gateway:
        for suite in SUITES[:6]:
            check_libssl(gateway, suite)
        # Only gwnode's own record layer counts these two kinds of records together.
        with raw(gateway.tcp, SUITES[0], "libssl's record layer") as client:
            empty = b"".join(client.seal(DATA, b"") for _ in range(30))
            empty += b"".join(client.key_update() for _ in range(3))
            client.socket.sendall(empty + client.seal(DATA, b"x"))
            client.expect(DATA, b"x")
    print(f"ok: libssl protects the records {when}")


def main(binary: str) -> None:
    with echo_gateway(binary) as gateway:
        for suite in SUITES:
            check_libssl(gateway, suite)
            check_unusual_records(gateway, suite)
            if suite.is_tls13:
                check_key_update_for_each_record(gateway, suite)
            check_violations(gateway, suite)
            print(f"ok: {suite.name}", flush=True)
        dumped = Path(f"/proc/{gateway.pid}/coredump_filter").read_text()
        check("a core dump would hold no memory", holds=int(dumped, 16) == 0)
    check_fallback(binary, {"GWNODE_TLS_RECORDS": "libssl"}, "on request")
    with tempfile.NamedTemporaryFile("w") as configuration:
        print(FIPS_CONFIGURATION, file=configuration, flush=True)
        check_fallback(binary, {"OPENSSL_CONF": configuration.name}, "in FIPS mode")


if __name__ == "__main__":
    main(sys.argv[1])
