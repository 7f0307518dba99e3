import Posix

/// The outer form of everything on a connection between nodes: body length 4 · CRC32C of the body 4 · body.
/// The body's first byte is its kind.
package enum Frame {
    static let headerSize = 8
    /// The largest body once both sides have greeted: an append with one entry of the largest size and its envelope.
    package static let bodyLimit = CodingLimit.commandBytes + (1 << 20)
    /// Enough for a heartbeat and its answer.
    private static let usualSize = 128
    /// The largest body before that.
    package static let greetingLimit = 1 << 10

    package static func wrap(_ body: (inout BinaryWriter) -> Void) -> [UInt8] {
        var writer = BinaryWriter(reserving: usualSize)
        writer.write(UInt64(0))
        body(&writer)
        writer.patch(UInt32(writer.count - headerSize), at: 0)
        writer.patch(Checksum.of(writer.bytes, in: headerSize..<writer.count), at: 4)
        return writer.bytes
    }
}

/// Cuts a stream of bytes into frame bodies.
package struct FrameParser: Sendable {
    private var bytes: [UInt8] = []
    private var start = 0
    /// The largest body accepted.
    package var bodyLimit = Frame.greetingLimit

    package init() {}

    /// What is there begins as a handshake of TLS does (RFC 8446, section 5.1).
    var beginsAsTLS: Bool { bytes.count - start > 1 && bytes[start] == 22 && bytes[start + 1] == 3 }

    package mutating func append(_ received: some Collection<UInt8>) {
        if start > 0, start >= bytes.count / 2 {
            bytes.removeFirst(start)
            start = 0
        }
        bytes.append(contentsOf: received)
    }

    /// The plain heartbeat, or answer to one, that is all there is; nil otherwise, and then `next` has it.
    package mutating func nextPlain() -> PlainFrame? {
        let first = start
        guard let frame = bytes.withUnsafeBytes({ PlainFrame(UnsafeRawBufferPointer(rebasing: $0[first...])) }) else {
            return nil
        }
        bytes.removeAll(keepingCapacity: true)
        start = 0
        return frame
    }

    /// The next whole body, nil when more bytes are needed.
    package mutating func next() throws(DecodingFault) -> [UInt8]? {
        var reader = BinaryReader(bytes, in: start..<bytes.count)
        guard reader.remaining >= Frame.headerSize else { return nil }
        let length = Int(try reader.read(UInt32.self))
        let checksum = try reader.read(UInt32.self)
        guard length > 0, length <= bodyLimit else {
            throw .unexpected(at: 0, expected: "a frame of 1 to \(bodyLimit) bytes, not \(length)")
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
