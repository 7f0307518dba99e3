import HTTP

/// Builds the part of the cache key that describes the URL as the backend sees it: the scheme, host, port and prefix in
/// the forwarding headers. It is empty if those only repeat the public URL.
enum ForwardedURLCacheKey {
    /// Writes this part of the key for a request. Returns false if the forwarding headers are too long.
    static func write(
        _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable, _ variables: RequestVariables,
        to output: inout HeadWriter
    ) -> Bool {
        guard headers.context.trustedField != nil || headers.head.hasForwardedField else { return true }
        let source = headers.source
        for index in 0..<headers.head.fieldCount where fields[index].known == .proxyAsserted {
            let field = fields[index]
            guard ProxyAssertedField(field.name, of: source) == .url, headers.forwards(field, fields) else { continue }
            for byte in source[field.name.range] { output.write(byte.lowercased) }
            output.write(.colon)
            output.write(field.value, of: source)
            output.write(.lineFeed)
        }
        guard let lines = headers.forwardingLines(fields) else { return false }
        write(bytes("x-forwarded-proto"), in: lines, unless: bytes(variables.isSecure ? "https" : "http"), &output)
        write(bytes("x-forwarded-host"), in: lines, unless: variables.authority, &output)
        HeadLineIterator.forEachValue(of: bytes("forwarded"), in: lines) { value in
            output.write("forwarded:")
            writeWithoutAddresses(UnsafeRawBufferPointer(rebasing: lines[value.range]), &output)
            output.write(.lineFeed)
        }
        return true
    }

    private static func write(
        _ name: UnsafeRawBufferPointer, in lines: UnsafeRawBufferPointer, unless defaultValue: UnsafeRawBufferPointer,
        _ output: inout HeadWriter
    ) {
        var (count, isDefault) = (0, false)
        HeadLineIterator.forEachValue(of: name, in: lines) { value in
            count += 1
            isDefault = defaultValue.equalsExactly(UnsafeRawBufferPointer(rebasing: lines[value.range]))
        }
        if count == 1, isDefault { return }
        HeadLineIterator.forEachValue(of: name, in: lines) { value in
            output.write(name)
            output.write(.colon)
            output.write(value, of: lines)
            output.write(.lineFeed)
        }
    }

    /// Copies a `Forwarded` header value into the cache key without the addresses in `for` and `by`, which differ
    /// between clients. Backends disagree on malformed values, so anything that is not clearly an address stays in the
    /// key.
    private static func writeWithoutAddresses(_ value: UnsafeRawBufferPointer, _ output: inout HeadWriter) {
        var (index, start) = (0, 0)
        while index < value.count {
            let byte = value[index]
            output.write(byte)
            index += 1
            if byte == .semicolon || byte == .comma || byte.isWhitespace { start = index }
            guard byte == UInt8(ascii: "=") else { continue }
            let name = HeadByteRange(from: start, to: index - 1)
            if value.equalsIgnoringCase(name, "for") || value.equalsIgnoringCase(name, "by") {
                index = addressEnd(in: value, from: index)
            }
        }
    }

    /// Returns the index after the address that begins at `start`, or `start` if there is no well-formed address.
    private static func addressEnd(in value: UnsafeRawBufferPointer, from start: Int) -> Int {
        let isQuoted = start < value.count && value[start] == UInt8.doubleQuote
        var end = isQuoted ? start + 1 : start
        while end < value.count, value[end].isASCIILetterOrDigit || bytes(".:_-[]").contains(value[end]) { end += 1 }
        if isQuoted {
            guard end < value.count, value[end] == UInt8.doubleQuote else { return start }
            end += 1
        }
        return end == value.count || value[end] == UInt8.semicolon || value[end] == UInt8.comma ? end : start
    }

    private static func bytes(_ text: StaticString) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
    }
}
