/// The Content-Length and Transfer-Encoding fields of one head. They are validated strictly against RFC 9112 section 6,
/// because any leniency here enables request smuggling.
struct BodyFramingFields {
    private(set) var contentLength: UInt64?
    private(set) var hasTransferEncoding = false
    private var endsInChunked = false
    private var hasOtherCoding = false

    /// Parses one Content-Length line. A list is rejected even if all its values are equal.
    mutating func addContentLength(_ bytes: RawSpan, _ value: HeadByteRange) throws(HeadParseError) {
        guard contentLength == nil else { throw .invalid(.repeatedContentLength) }
        guard !value.isEmpty else { throw .invalid(.invalidContentLength) }
        var length: UInt64 = 0
        for index in value.range {
            let digit = ByteScanner.byte(bytes, index) &- 0x30
            guard digit < 10 else { throw .invalid(.invalidContentLength) }
            let (tenfold, overflow) = length.multipliedReportingOverflow(by: 10)
            let sum = tenfold &+ UInt64(digit)
            guard !overflow, sum <= UInt64(Int64.max) else { throw .invalid(.contentLengthOverflow) }
            length = sum
        }
        contentLength = length
    }

    /// Parses one Transfer-Encoding line. Empty list elements are rejected.
    mutating func addTransferEncoding(_ bytes: RawSpan, _ value: HeadByteRange) throws(HeadParseError) {
        hasTransferEncoding = true
        guard !value.isEmpty, ByteScanner.byte(bytes, value.end &- 1) != .comma else {
            throw .invalid(.invalidTransferEncoding)
        }
        var position = value.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: value.end) {
            guard !endsInChunked else { throw .invalid(.chunkedNotLast) }
            let name = HeadByteRange(
                from: element.start, to: min(ByteScanner.tokenEnd(bytes, from: element.start), element.end))
            guard !name.isEmpty else { throw .invalid(.invalidTransferEncoding) }
            if name == element, ByteScanner.matches(bytes, name, "chunked") {
                endsInChunked = true
            } else {
                guard name == element || hasParameters(bytes, element, after: name) else {
                    throw .invalid(.invalidTransferEncoding)
                }
                hasOtherCoding = true
            }
        }
    }

    private func hasParameters(_ bytes: RawSpan, _ element: HeadByteRange, after name: HeadByteRange) -> Bool {
        let next = ByteScanner.skipWhitespace(bytes, from: name.end, to: element.end)
        return next < element.end && ByteScanner.byte(bytes, next) == .semicolon
    }

    /// Returns whether the body is chunked, and throws for any other transfer coding. Call this after all fields have
    /// been added.
    func isChunked(version: HTTPVersion) throws(HeadParseError) -> Bool {
        guard hasTransferEncoding else { return false }
        guard version == .http11 else { throw .invalid(.transferEncodingInHTTP10) }
        guard contentLength == nil else { throw .invalid(.contentLengthWithTransferEncoding) }
        guard endsInChunked else { throw .invalid(.chunkedNotLast) }
        guard !hasOtherCoding else { throw .invalid(.unsupportedTransferCoding) }
        return true
    }
}
