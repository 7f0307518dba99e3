"""The handshake and the frames of a WebSocket (RFC 6455). Each side sends one message, and then closes."""

import base64
import hashlib
import struct

KEY = base64.b64encode(b"sixteen bytes ok").decode()
BINARY, CLOSE = 0x82, 0x88
SERVER_CLOSE = bytes([CLOSE, 0])


def accept_value(key):
    return base64.b64encode(hashlib.sha1(f"{key}258EAFA5-E914-47DA-95CA-C5AB0DC85B11".encode()).digest()).decode()


def frame(kind, payload, mask=b""):
    mask_bit = 0x80 if mask else 0
    if len(payload) < 126:
        header = struct.pack(">BB", kind, mask_bit | len(payload))
    elif len(payload) < 65536:
        header = struct.pack(">BBH", kind, mask_bit | 126, len(payload))
    else:
        header = struct.pack(">BBQ", kind, mask_bit | 127, len(payload))
    return header + mask + payload


def client_frames(payload):
    # Any bytes are a valid masked payload, and nobody here unmasks them.
    return frame(BINARY, payload, b"mask") + frame(CLOSE, b"", b"mask")
