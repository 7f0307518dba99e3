import HTTP

/// The `Cache-Control` directives of a response (RFC 9111 section 5.2.2, RFC 5861). Durations are in seconds.
struct CacheDirectives {
    /// Whether the response has `no-store` or `private`.
    private(set) var forbidsStoring = false
    /// Whether the response has `no-cache`, so that it must not be reused without revalidation.
    private(set) var needsValidation = false
    /// Whether the response has `must-revalidate` or `proxy-revalidate`, so that it must not be served stale.
    private(set) var forbidsStale = false
    private(set) var isPublic = false
    private(set) var maxAge: Int64?
    private(set) var sharedMaxAge: Int64?
    private(set) var staleWhileRevalidate: Int64?
    private(set) var staleIfError: Int64?

    static let maxDeltaSeconds = Int64(1) << 31

    /// Adds the directives of one `Cache-Control` field value. If a directive is repeated, its first value wins.
    mutating func parse(_ list: HeadByteRange, of source: UnsafeRawBufferPointer) {
        let bytes = source.bytes
        var position = list.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: list.end) {
            let equalsSign = source[element.range].firstIndex(of: UInt8(ascii: "=")) ?? element.end
            let name = HeadByteRange(from: element.start, to: equalsSign)
            let value = equalsSign < element.end ? HeadByteRange(from: equalsSign + 1, to: element.end) : .empty
            parseDirective(name, value, source)
        }
    }

    private mutating func parseDirective(
        _ name: HeadByteRange, _ value: HeadByteRange, _ source: UnsafeRawBufferPointer
    ) {
        switch name.count {
        case 6 where source.equalsIgnoringCase(name, "public"): isPublic = true
        case 7 where source.equalsIgnoringCase(name, "max-age"):
            maxAge = maxAge ?? Self.deltaSeconds(value, source)
        case 7 where source.equalsIgnoringCase(name, "private"): forbidsStoring = true
        case 8 where source.equalsIgnoringCase(name, "no-store"): forbidsStoring = true
        case 8 where source.equalsIgnoringCase(name, "no-cache"): needsValidation = true
        case 8 where source.equalsIgnoringCase(name, "s-maxage"):
            sharedMaxAge = sharedMaxAge ?? Self.deltaSeconds(value, source)
        case 14 where source.equalsIgnoringCase(name, "stale-if-error"):
            staleIfError = staleIfError ?? Self.deltaSeconds(value, source)
        case 15 where source.equalsIgnoringCase(name, "must-revalidate"): forbidsStale = true
        case 16 where source.equalsIgnoringCase(name, "proxy-revalidate"): forbidsStale = true
        case 22 where source.equalsIgnoringCase(name, "stale-while-revalidate"):
            staleWhileRevalidate = staleWhileRevalidate ?? Self.deltaSeconds(value, source)
        case _: break
        }
    }

    /// Parses a delta-seconds value. An invalid value counts as zero, so that a response is never cached for longer
    /// than intended.
    static func deltaSeconds(_ value: HeadByteRange, _ source: UnsafeRawBufferPointer) -> Int64 {
        var text = source[value.range]
        if text.count > 1, text.first == UInt8(ascii: "\""), text.last == UInt8(ascii: "\"") {
            text = text.dropFirst().dropLast()
        }
        var seconds: Int64 = 0
        for byte in text {
            guard 0x30...0x39 ~= byte else { return 0 }
            seconds = min(seconds * 10 + Int64(byte - 0x30), maxDeltaSeconds)
        }
        return seconds
    }
}
