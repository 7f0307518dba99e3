/// The `partial_success` of an `ExportTraceServiceResponse`, by which a collector rejects spans with status 200.
package struct OTLPRejection: Equatable {
    private static let maxMessageBytes = 120

    package private(set) var spanCount: UInt64 = 0
    /// The collector's explanation, reduced to printable ASCII.
    package private(set) var message = ""

    /// Returns nil if the response rejects no span or cannot be read.
    package init?(response: [UInt8]) {
        var outer = response[...]
        guard Self.varint(&outer) == 0x0a, var fields = Self.delimited(&outer) else { return nil }
        while let tag = Self.varint(&fields) {
            if tag == 0x08, let count = Self.varint(&fields) {
                spanCount = count
            } else if tag == 0x12, let text = Self.delimited(&fields) {
                message = String(
                    decoding: text.filter { 0x20...0x7e ~= $0 }.prefix(Self.maxMessageBytes), as: UTF8.self)
            } else {
                break
            }
        }
        if spanCount == 0 { return nil }
    }

    private static func varint(_ bytes: inout ArraySlice<UInt8>) -> UInt64? {
        guard let last = bytes.prefix(10).firstIndex(where: { $0 < 0x80 }) else { return nil }
        defer { bytes = bytes[(last + 1)...] }
        return bytes[...last].reversed().reduce(0) { $0 << 7 | UInt64($1 & 0x7f) }
    }

    private static func delimited(_ bytes: inout ArraySlice<UInt8>) -> ArraySlice<UInt8>? {
        guard let count = varint(&bytes), count <= bytes.count else { return nil }
        defer { bytes = bytes.dropFirst(Int(count)) }
        return bytes.prefix(Int(count))
    }
}
