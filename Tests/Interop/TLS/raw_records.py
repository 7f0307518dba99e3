"""A second implementation of the record layer, which can send what no library would."""

import hmac
import struct

from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from echo_gateway import Suite
from lab.checks import CheckError
from libssl import Client

CHANGE_CIPHER_SPEC, ALERT, HANDSHAKE, DATA = 20, 21, 22, 23


def header(kind: int, length: int, version: int = 0x303) -> bytes:
    return struct.pack("!BHH", kind, version, length)


class Direction:
    def __init__(self, suite: Suite) -> None:
        self.hash = "sha384" if "384" in suite.name else "sha256"
        self.key_size = 16 if "128" in suite.name else 32
        self.cipher = AESGCM if "GCM" in suite.name else ChaCha20Poly1305
        self.explicit_size = 8 if "GCM" in suite.name and not suite.is_tls13 else 0
        self.secret = self.key = self.iv = b""
        self.sequence = 1

    def expand(self, label: bytes, size: int) -> bytes:
        message = struct.pack("!HB", size, 6 + len(label)) + b"tls13 " + label + b"\0\1"
        return hmac.digest(self.secret, message, self.hash)[:size]

    def use(self, secret: bytes) -> None:
        self.secret, self.sequence = secret, 0
        self.key, self.iv = self.expand(b"key", self.key_size), self.expand(b"iv", 12)

    def update(self) -> None:
        self.use(self.expand(b"traffic upd", len(self.secret)))

    def next_record(self) -> tuple[bytes, bytes]:
        """Returns its nonce and its sequence number."""
        self.sequence += 1
        nonce = int.from_bytes(self.iv.ljust(12, b"\0")) ^ (self.sequence - 1)
        return nonce.to_bytes(12), (self.sequence - 1).to_bytes(8)


class RawClient:
    """Continues the connection of a client that has just finished its handshake."""

    def __init__(self, client: Client) -> None:
        self.socket, self.is_tls13 = client.socket, client.suite.is_tls13
        self.writing, self.reading = Direction(client.suite), Direction(client.suite)
        self.socket.sendall(client.take(client.output))
        self.input = client.take(client.input)
        # The last record of the handshake is the server's Finished.
        self.explicit_nonces = {bytes(client.received[-40:-32])}
        if self.is_tls13:
            self.writing.use(client.secrets["CLIENT_TRAFFIC_SECRET_0"])
            self.reading.use(client.secrets["SERVER_TRAFFIC_SECRET_0"])
            return
        seed = chain = b"key expansion" + client.random("server") + client.random("client")
        block, master = b"", client.secrets["CLIENT_RANDOM"]
        for _ in range(3):
            chain = hmac.digest(master, chain, self.writing.hash)
            block += hmac.digest(master, chain + seed, self.writing.hash)
        layout = f"{self.writing.key_size}s" * 2 + f"{12 - self.writing.explicit_size}s" * 2
        self.writing.key, self.reading.key, self.writing.iv, self.reading.iv = struct.unpack_from(layout, block)

    def seal(self, kind: int, content: bytes, padding: int = 0) -> bytes:
        nonce, sequence = self.writing.next_record()
        cipher = self.writing.cipher(self.writing.key)
        if self.is_tls13:
            inner = content + bytes([kind]) + bytes(padding)
            head = header(DATA, len(inner) + 16)
            return head + cipher.encrypt(nonce, inner, head)
        body = nonce[12 - self.writing.explicit_size :]
        body += cipher.encrypt(nonce, content, sequence + header(kind, len(content)))
        return header(kind, len(body)) + body

    def key_update(self, *, requests: bool = False) -> bytes:
        record = self.seal(HANDSHAKE, bytes([24, 0, 0, 1, requests]))
        self.writing.update()
        return record

    def receive(self, count: int) -> bytes:
        while len(self.input) < count:
            if not (data := self.socket.recv(1 << 16)):
                raise CheckError("the connection ends without an alert")
            self.input += data
        data, self.input = self.input[:count], self.input[count:]
        return data

    def open(self) -> tuple[int, bytes]:
        """Returns the type and content of the next record that is not a session ticket."""
        head = self.receive(5)
        body = self.receive(int.from_bytes(head[3:]))
        nonce, sequence = self.reading.next_record()
        cipher = self.reading.cipher(self.reading.key)
        if self.is_tls13:
            inner = cipher.decrypt(nonce, body, head).rstrip(b"\0")
            return self.open() if (inner[-1], inner[0]) == (HANDSHAKE, 4) else (inner[-1], inner[:-1])
        if size := self.reading.explicit_size:
            if body[:size] in self.explicit_nonces:
                raise CheckError("a nonce is used twice")
            self.explicit_nonces.add(body[:size])
            nonce, body = nonce[:4] + body[:size], body[size:]
        return head[0], cipher.decrypt(nonce, body, sequence + header(head[0], len(body) - 16))

    def expect(self, kind: int, content: bytes) -> None:
        """Application data may come in several records."""
        found_kind, found = self.open()
        while kind == found_kind == DATA and len(found) < len(content):
            found_kind, more = self.open()
            found += more
        if (found_kind, found) != (kind, content):
            raise CheckError(f"expected type {kind}: {content[:16].hex()}, got type {found_kind}: {found[:16].hex()}")
