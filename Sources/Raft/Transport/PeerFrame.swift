import Posix

/// The framing of all data between nodes: a 4-byte body length, a 4-byte CRC32C of the body, and the body. The first
/// byte of the body is the frame type.
package enum PeerFrame {
    static let headerSize = 8
    /// The maximum body size after the handshake. It fits an append with one entry of the maximum size, plus overhead.
    package static let maxBodyBytes = RaftCodingLimits.maxCommandBytes + (1 << 20)
    /// The initial buffer capacity for a frame, which is enough for a heartbeat or its reply.
    private static let typicalSize = 128
    /// The maximum body size until the handshake is complete.
    package static let maxHandshakeBodyBytes = 1 << 10

    package static func wrap(_ body: (inout BinaryWriter) -> Void) -> [UInt8] {
        var writer = BinaryWriter(reserving: typicalSize)
        writer.write(UInt64(0))
        body(&writer)
        writer.patch(UInt32(writer.count - headerSize), at: 0)
        writer.patch(Checksum.of(writer.bytes, in: headerSize..<writer.count), at: 4)
        return writer.bytes
    }
}

/// Splits a byte stream into frame bodies.
package struct PeerFrameParser: Sendable {
    private var bytes: [UInt8] = []
    private var start = 0
    package var maxBodyBytes = PeerFrame.maxHandshakeBodyBytes

    package init() {}

    /// Whether the buffered bytes start like a TLS handshake record (RFC 8446 section 5.1).
    var looksLikeTLS: Bool { bytes.count - start > 1 && bytes[start] == 22 && bytes[start + 1] == 3 }

    package mutating func append(_ received: some Collection<UInt8>) {
        if start > 0, start >= bytes.count / 2 {
            bytes.removeFirst(start)
            start = 0
        }
        bytes.append(contentsOf: received)
    }

    /// Consumes and returns the buffered bytes if they are exactly one fast-path heartbeat or reply. Otherwise returns
    /// nil and leaves them for `next`.
    package mutating func nextFastPathFrame() -> FastPathHeartbeatFrame? {
        let first = start
        guard
            let frame = bytes.withUnsafeBytes({ FastPathHeartbeatFrame(UnsafeRawBufferPointer(rebasing: $0[first...])) }
            )
        else {
            return nil
        }
        bytes.removeAll(keepingCapacity: true)
        start = 0
        return frame
    }

    /// Returns the next complete frame body, or nil if more bytes are needed.
    package mutating func next() throws(BinaryDecodingError) -> [UInt8]? {
        var reader = BinaryReader(bytes, in: start..<bytes.count)
        guard reader.remaining >= PeerFrame.headerSize else { return nil }
        let length = Int(try reader.read(UInt32.self))
        let checksum = try reader.read(UInt32.self)
        guard length > 0, length <= maxBodyBytes else {
            throw .unexpected(at: 0, expected: "a frame of 1 to \(maxBodyBytes) bytes, not \(length)")
        }
        guard reader.remaining >= length else { return nil }
        let body = try reader.readRaw(length)
        guard checksum == Checksum.of(body) else {
            throw .unexpected(at: 4, expected: "the checksum of the frame")
        }
        start = reader.offset
        return body
    }
}
