/// The priority parameters that determine the order in which the streams of a connection are sent (RFC 9218 section 4).
public struct StreamPriority: Equatable, Sendable {
    /// The urgency, from 0 (sent first) to 7 (sent last).
    public private(set) var urgency: UInt8 = 3
    /// True if the stream is interleaved with others of the same urgency. It is true for clients that send no priority,
    /// so that a large response does not block the others.
    public private(set) var isIncremental = true

    public init() {}

    /// Parses the Priority field, a structured dictionary (RFC 9651). Members other than `u` and `i` are ignored.
    public init(_ field: UnsafeRawBufferPointer) {
        isIncremental = false
        var start = 0
        while start < field.count {
            let end = field[start...].firstIndex(of: .comma) ?? field.count
            while start < end, field[start].isWhitespace { start += 1 }
            parseMember(UnsafeRawBufferPointer(rebasing: field[start..<end]))
            start = end + 1
        }
    }

    private mutating func parseMember(_ member: UnsafeRawBufferPointer) {
        let hasValue = member.count > 2 && member[1] == UInt8(ascii: "=")
        if member.first == UInt8(ascii: "u"), hasValue, member[2] &- 0x30 < 8 { urgency = member[2] - 0x30 }
        if member.first == UInt8(ascii: "i") {
            isIncremental =
                hasValue
                ? member.count > 3 && member[3] == UInt8(ascii: "1") : !member.dropFirst().contains { $0 > 0x3b }
        }
    }
}
