"""Messages of grpclib as they are: the tests need none of Protocol Buffers."""

from grpclib.encoding.base import CodecBase


class BytesCodec(CodecBase):
    __content_subtype__ = "proto"

    def encode(self, message: object, message_type: object) -> bytes:  # noqa: ARG002
        assert isinstance(message, bytes)
        return message

    def decode(self, data: bytes, message_type: object) -> bytes:  # noqa: ARG002
        return data
