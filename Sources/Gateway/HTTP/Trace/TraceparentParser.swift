/// Parses the `traceparent` field (W3C Trace Context section 3.2): `00-<32-digit trace ID>-<16-digit span ID>-<2-digit
/// flags>`, in lowercase hexadecimal. Later versions may append more data after another hyphen.
enum TraceparentParser {
    private static let length = 55
    private static let maxLength = 256
    private static let hyphens = (2, 35, 52)

    /// Returns the request's trace ID, or nil unless the request has exactly one valid `traceparent` field.
    static func findTraceID(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> HeadByteRange? {
        var found: HeadByteRange?
        for index in 0..<head.fieldCount where fields[index].known == .traceparent {
            if found != nil { return nil }
            let field = fields[index]
            if head.connectionNamesFields,
                HeaderFieldCopier.isNamedInConnection(field.name, source, fields, count: head.fieldCount)
            {
                return nil
            }
            guard let trace = traceID(source.bytes, field.value) else { return nil }
            found = trace
        }
        return found
    }

    /// Returns the trace ID within a `traceparent` value, or nil if the value is invalid.
    static func traceID(_ bytes: RawSpan, _ value: HeadByteRange) -> HeadByteRange? {
        guard length...maxLength ~= Int(value.count) else { return nil }
        let start = value.start
        for index in 0..<length {
            let byte = ByteScanner.byte(bytes, start + index)
            if index == hyphens.0 || index == hyphens.1 || index == hyphens.2 {
                guard byte == UInt8(ascii: "-") else { return nil }
            } else {
                guard isLowercaseHexadecimal(byte) else { return nil }
            }
        }
        switch (ByteScanner.byte(bytes, start), ByteScanner.byte(bytes, start + 1)) {
        case (UInt8(ascii: "f"), UInt8(ascii: "f")): return nil
        case (UInt8(ascii: "0"), UInt8(ascii: "0")): guard Int(value.count) == length else { return nil }
        case (_, _):
            guard Int(value.count) == length || ByteScanner.byte(bytes, start + length) == UInt8(ascii: "-") else {
                return nil
            }
        }
        let trace = HeadByteRange(from: start + hyphens.0 + 1, to: start + hyphens.1)
        let span = HeadByteRange(from: start + hyphens.1 + 1, to: start + hyphens.2)
        return isZero(bytes, trace) || isZero(bytes, span) ? nil : trace
    }

    private static func isZero(_ bytes: RawSpan, _ digits: HeadByteRange) -> Bool {
        digits.range.allSatisfy { ByteScanner.byte(bytes, $0) == UInt8(ascii: "0") }
    }

    private static func isLowercaseHexadecimal(_ byte: UInt8) -> Bool {
        byte &- 0x30 < 10 || byte &- 0x61 < 6
    }
}
