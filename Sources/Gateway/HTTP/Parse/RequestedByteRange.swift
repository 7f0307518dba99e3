/// The part of a representation that a Range field requests (RFC 9110 section 14.1.2).
public enum RequestedByteRange {
    /// The Range field is invalid or unsupported, so the full content is served.
    case full
    case partial(Range<Int>)
    case unsatisfiable

    /// Parses a Range field value for content that is `count` bytes long.
    public init(_ value: UnsafeRawBufferPointer, of count: Int) {
        let unit: StaticString = "bytes="
        let unitCount = unit.utf8CodeUnitCount
        guard value.count > unitCount, value.equalsIgnoringCase(HeadByteRange(offset: 0, count: unitCount), unit),
            let dash = value[unitCount...].firstIndex(of: UInt8(ascii: "-"))
        else {
            self = .full
            return
        }
        let (first, last) = (value[unitCount..<dash], value[(dash + 1)...])
        // No `Content-Range` can describe a part of empty content, and clients take a 416 for an error.
        guard count > 0, Self.isNumber(first), Self.isNumber(last), !first.isEmpty || !last.isEmpty else {
            self = .full
            return
        }
        if first.isEmpty {
            let suffix = Self.number(last)
            self = suffix > 0 ? .partial(max(count - suffix, 0)..<count) : .unsatisfiable
        } else {
            let (start, end) = (Self.number(first), last.isEmpty ? count - 1 : Self.number(last))
            self =
                !last.isEmpty && end < start
                ? .full : start < count ? .partial(start..<min(end, count - 1) + 1) : .unsatisfiable
        }
    }

    private static func isNumber(_ digits: Slice<UnsafeRawBufferPointer>) -> Bool {
        digits.allSatisfy { 0x30...0x39 ~= $0 }
    }

    /// Saturates, because some clients write the largest integer of their language for an open end.
    private static func number(_ digits: Slice<UnsafeRawBufferPointer>) -> Int {
        digits.reduce(0) { $0 < Int.max / 10 ? $0 * 10 + Int($1 - 0x30) : .max }
    }
}
