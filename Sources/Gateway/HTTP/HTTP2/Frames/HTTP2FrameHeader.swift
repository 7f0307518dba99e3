/// The type of an HTTP/2 frame (RFC 9113 section 6).
public enum HTTP2FrameType: UInt8 {
    case data, headers, priority, rstStream, settings, pushPromise, ping, goAway, windowUpdate, continuation
    /// The PRIORITY_UPDATE frame of RFC 9218 section 7.1.
    case priorityUpdate = 16
}

public struct HTTP2FrameFlags: OptionSet, Sendable {
    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }
    public static let endStream = HTTP2FrameFlags(rawValue: 1)
    public static let ack = HTTP2FrameFlags(rawValue: 1)
    public static let endHeaders = HTTP2FrameFlags(rawValue: 4)
    public static let padded = HTTP2FrameFlags(rawValue: 8)
    static let priority = HTTP2FrameFlags(rawValue: 32)
}

/// The 9-byte header of an HTTP/2 frame (RFC 9113 section 4.1).
public struct HTTP2FrameHeader {
    public static let byteCount = 9
    /// The initial value of SETTINGS_MAX_FRAME_SIZE. Every peer accepts frames of this size, and the gateway accepts no
    /// larger ones.
    public static let maxPayloadSize = 16 << 10

    public let type: UInt8
    public let flags: HTTP2FrameFlags
    public let streamID: Int32
    public let length: Int

    public init(_ type: HTTP2FrameType, _ flags: HTTP2FrameFlags = [], streamID: Int32 = 0, length: Int) {
        (self.type, self.flags, self.streamID, self.length) = (type.rawValue, flags, streamID, length)
    }

    /// Parses a frame header. `bytes` must hold at least `byteCount` bytes.
    @inline(__always)
    public init(_ bytes: UnsafeRawBufferPointer) {
        let start = UInt32(bigEndian: bytes.loadUnaligned(as: UInt32.self))
        length = Int(start >> 8)
        type = UInt8(truncatingIfNeeded: start)
        flags = HTTP2FrameFlags(rawValue: bytes[4])
        streamID = Int32(bytes.bigEndianUInt32(at: 5) & 0x7fff_ffff)
    }

    /// Strips the padding and the deprecated priority fields from a complete DATA or HEADERS payload. Returns nil if
    /// the payload is too short to contain them.
    @inline(__always)
    public func content(of payload: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
        var (start, end) = (0, payload.count)
        if flags.contains(.padded) { (start, end) = (1, end - Int(payload.first ?? 0)) }
        if type == HTTP2FrameType.headers.rawValue, flags.contains(.priority) { start += 5 }
        return start <= end ? UnsafeRawBufferPointer(rebasing: payload[start..<end]) : nil
    }

    /// Returns whether a complete HEADERS or PRIORITY payload makes the stream depend on itself, which is an error (RFC
    /// 7540 section 5.3.1).
    @inline(__always)
    public func dependsOnItself(_ payload: UnsafeRawBufferPointer) -> Bool {
        let isHeaders = type == HTTP2FrameType.headers.rawValue
        if isHeaders, !flags.contains(.priority) { return false }
        let start = isHeaders && flags.contains(.padded) ? 1 : 0
        return payload.bigEndianUInt32(at: start) & 0x7fff_ffff == UInt32(streamID)
    }

    /// Returns whether `bytes` start like the first frame of an HTTP/2 server, which is SETTINGS or GOAWAY.
    public static func startsServerPreface(_ bytes: UnsafeRawBufferPointer) -> Bool {
        guard bytes.count >= byteCount else { return false }
        let header = HTTP2FrameHeader(bytes)
        let type = HTTP2FrameType(rawValue: header.type)
        return (type == .settings || type == .goAway) && header.streamID == 0 && header.length <= maxPayloadSize
    }

    /// Writes the frame header to `target` and returns the address at which the payload starts.
    @inline(__always)
    @discardableResult
    public func write(to target: UnsafeMutableRawPointer) -> UnsafeMutableRawPointer {
        target.storeBytes(of: (UInt32(length) << 8 | UInt32(type)).bigEndian, as: UInt32.self)
        target.storeBytes(of: flags.rawValue, toByteOffset: 4, as: UInt8.self)
        target.storeBytes(of: streamID.bigEndian, toByteOffset: 5, as: Int32.self)
        return target + Self.byteCount
    }
}

extension UnsafeRawBufferPointer {
    @inline(__always)
    public func bigEndianUInt32(at position: Int) -> UInt32 {
        UInt32(bigEndian: loadUnaligned(fromByteOffset: position, as: UInt32.self))
    }
}
