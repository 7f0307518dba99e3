import Posix

/// The gRPC-specific information in a request head.
public struct GRPCRequestInfo: Equatable, Sendable {
    private static let maxTimeout = Nanoseconds.seconds(365 * 86_400)

    /// The client's timeout from the `grpc-timeout` field, or nil if the call has no deadline.
    public private(set) var timeout: Nanoseconds?

    /// Returns nil if the request is not a gRPC call. Every call sends `TE: trailers`, so most other requests are ruled
    /// out without scanning their fields.
    @inline(__always)
    public init?(_ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable) {
        guard head.acceptsTrailers else { return nil }
        self.init(source, fields, count: head.fieldCount)
    }

    @inline(never)
    private init?(_ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, count: Int) {
        var isGRPC = false
        for index in 0..<count where fields[index].known == .unknown {
            let field = fields[index]
            if source.equalsIgnoringCase(field.name, "content-type") {
                isGRPC = Self.isGRPCContentType(field.value, of: source)
            } else if source.equalsIgnoringCase(field.name, "grpc-timeout") {
                timeout = Self.parseTimeout(source, field.value)
            }
        }
        if !isGRPC { return nil }
    }

    /// Returns whether a Content-Type value denotes gRPC. gRPC-Web is a different protocol and does not match.
    public static func isGRPCContentType(_ value: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        let type: StaticString = "application/grpc"
        let count = type.utf8CodeUnitCount
        guard value.count >= count, source.equalsIgnoringCase(HeadByteRange(offset: value.start, count: count), type)
        else {
            return false
        }
        if value.count == count { return true }
        let next = source[value.start + count]
        return next == UInt8(ascii: "+") || next == .semicolon || next.isWhitespace
    }

    /// Parses a `grpc-timeout` value, which is one to eight digits and a unit. Returns nil for an invalid value.
    private static func parseTimeout(_ source: UnsafeRawBufferPointer, _ value: HeadByteRange) -> Nanoseconds? {
        guard 2...9 ~= value.count, let unit = unit(source[value.end - 1]) else { return nil }
        var number: UInt64 = 0
        for index in value.start..<value.end - 1 {
            let digit = source[index] &- 0x30
            guard digit < 10 else { return nil }
            number = number * 10 + UInt64(digit)
        }
        return Nanoseconds(min(number, maxTimeout.count / unit.count) * unit.count)
    }

    private static func unit(_ letter: UInt8) -> Nanoseconds? {
        switch letter {
        case UInt8(ascii: "H"): .seconds(3600)
        case UInt8(ascii: "M"): .seconds(60)
        case UInt8(ascii: "S"): .seconds(1)
        case UInt8(ascii: "m"): .milliseconds(1)
        case UInt8(ascii: "u"): Nanoseconds(1000)
        case UInt8(ascii: "n"): Nanoseconds(1)
        default: nil
        }
    }
}
