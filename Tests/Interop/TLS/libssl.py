"""A client that calls libssl directly, because Python's ssl cannot choose TLS 1.3 suites, pad or update keys."""

import ctypes
import socket
from ctypes import c_char_p, c_int, c_long, c_size_t, c_void_p
from typing import Self

from echo_gateway import Suite
from lab.checks import CheckError
from lab.waiting import TIMEOUT

LIBRARY = ctypes.CDLL("libssl.so.3")
KEY_LOG = ctypes.CFUNCTYPE(None, c_void_p, c_char_p)
SET_HOST_NAME, SET_MAX_VERSION = 55, 124
WANT_READ, ZERO_RETURN = 2, 6


def call(name: str, *arguments: object, returns: type = c_int) -> int:
    function = LIBRARY[name]
    function.restype = returns
    return function(*arguments)


def pointer(name: str, *arguments: object) -> c_void_p:
    return c_void_p(call(name, *arguments, returns=c_void_p))


class Client:
    """Its Finished stays unsent until the next write, so that the server gets both in one piece."""

    def __init__(self, port: int, suite: Suite, *, fragment_code: int = 0, session: c_void_p | None = None) -> None:
        self.suite = suite
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = bytearray()
        self.secrets: dict[str, bytes] = {}
        self.key_log = KEY_LOG(self.keep_secret)
        context = pointer("SSL_CTX_new", pointer("TLS_client_method"))
        call("SSL_CTX_set_keylog_callback", context, self.key_log)
        self.ssl = pointer("SSL_new", context)
        call("SSL_CTX_free", context)
        call("SSL_set_ciphersuites" if suite.is_tls13 else "SSL_set_cipher_list", self.ssl, suite.openssl.encode())
        call("SSL_ctrl", self.ssl, SET_MAX_VERSION, c_long(0x304 if suite.is_tls13 else 0x303), None)
        call("SSL_ctrl", self.ssl, SET_HOST_NAME, c_long(0), suite.host.encode())
        call("SSL_set_tlsext_max_fragment_length", self.ssl, fragment_code)
        call("SSL_set_session", self.ssl, session)
        self.input, self.output = (pointer("BIO_new", pointer("BIO_s_mem")) for _ in range(2))
        call("SSL_set_bio", self.ssl, self.input, self.output)
        while (result := call("SSL_connect", self.ssl)) != 1:
            self.wait(result)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.socket.close()
        call("SSL_free", self.ssl)

    def keep_secret(self, _: int, line: bytes) -> None:
        label, _, secret = line.decode().split()
        self.secrets[label] = bytes.fromhex(secret)

    def random(self, side: str) -> bytes:
        buffer = ctypes.create_string_buffer(32)
        call(f"SSL_get_{side}_random", self.ssl, buffer, c_size_t(32))
        return buffer.raw

    def take(self, bio: c_void_p) -> bytes:
        buffer = ctypes.create_string_buffer(call("BIO_ctrl_pending", bio))
        call("BIO_read", bio, buffer, len(buffer))
        return buffer.raw

    def wait(self, result: int) -> None:
        if call("SSL_get_error", self.ssl, result) != WANT_READ:
            error = ctypes.c_ulong(call("ERR_get_error", returns=ctypes.c_ulong))
            call("ERR_clear_error")
            raise CheckError(f"libssl: {call('ERR_reason_error_string', error, returns=c_char_p)}")
        if pending := self.take(self.output):
            self.socket.sendall(pending)
        if not (data := self.socket.recv(1 << 16)):
            raise CheckError("the connection ends without close_notify")
        self.received += data
        call("BIO_write", self.input, data, len(data))

    def write(self, data: bytes) -> None:
        while (result := call("SSL_write", self.ssl, data, len(data))) <= 0:
            self.wait(result)

    def read(self, count: int) -> bytes:
        """Returns fewer bytes only after close_notify."""
        data, buffer = bytearray(), ctypes.create_string_buffer(1 << 14)
        while len(data) < count:
            result = call("SSL_read", self.ssl, buffer, min(len(buffer), count - len(data)))
            if result > 0:
                data += buffer.raw[:result]
            elif call("SSL_get_error", self.ssl, result) == ZERO_RETURN:
                break
            else:
                self.wait(result)
        return bytes(data)

    def echo(self, data: bytes) -> None:
        self.write(data)
        if self.read(len(data)) != data:
            raise CheckError(f"the echo of {len(data)} bytes differs")

    def shut_down(self) -> None:
        call("SSL_shutdown", self.ssl)
        if self.read(1):
            raise CheckError("data follows the last echo")
