/// The `Cache-Control` directives of a response (RFC 9111 section 5.2.2, RFC 5861). Durations are in seconds.
struct CacheDirectives {
    /// Whether the response has `no-store` or `private`.
    private(set) var forbidsStoring = false
    /// Whether the response has `no-cache`, so that it must not be reused without revalidation.
    private(set) var needsValidation = false
    /// Whether the response has `must-revalidate` or `proxy-revalidate`, so that it must not be served stale.
    private(set) var forbidsStale = false
    private(set) var isPublic = false
    private(set) var maximumAge: Int64?
    private(set) var sharedMaximumAge: Int64?
    private(set) var staleWhileRevalidate: Int64?
    private(set) var staleIfError: Int64?

    static let longest = Int64(1) << 31

    /// Adds the directives of one `Cache-Control` field value. If a directive is repeated, its first value wins.
    mutating func take(_ list: ByteSlice, of source: UnsafeRawBufferPointer) {
        let bytes = source.bytes
        var position = list.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: list.end) {
            let sign = source[element.range].firstIndex(of: UInt8(ascii: "=")) ?? element.end
            let name = ByteSlice(from: element.start, to: sign)
            let value = sign < element.end ? ByteSlice(from: sign + 1, to: element.end) : .empty
            take(name, value, source)
        }
    }

    private mutating func take(
        _ name: ByteSlice, _ value: ByteSlice, _ source: UnsafeRawBufferPointer
    ) {
        switch name.count {
        case 6 where source.equals(name, "public"): isPublic = true
        case 7 where source.equals(name, "max-age"):
            maximumAge = maximumAge ?? Self.seconds(value, source)
        case 7 where source.equals(name, "private"): forbidsStoring = true
        case 8 where source.equals(name, "no-store"): forbidsStoring = true
        case 8 where source.equals(name, "no-cache"): needsValidation = true
        case 8 where source.equals(name, "s-maxage"):
            sharedMaximumAge = sharedMaximumAge ?? Self.seconds(value, source)
        case 14 where source.equals(name, "stale-if-error"):
            staleIfError = staleIfError ?? Self.seconds(value, source)
        case 15 where source.equals(name, "must-revalidate"): forbidsStale = true
        case 16 where source.equals(name, "proxy-revalidate"): forbidsStale = true
        case 22 where source.equals(name, "stale-while-revalidate"):
            staleWhileRevalidate = staleWhileRevalidate ?? Self.seconds(value, source)
        case _: break
        }
    }

    /// Parses a delta-seconds value. An invalid value counts as zero, so that a response is never cached for longer
    /// than intended.
    static func seconds(_ value: ByteSlice, _ source: UnsafeRawBufferPointer) -> Int64 {
        var text = source[value.range]
        if text.count > 1, text.first == UInt8(ascii: "\""), text.last == UInt8(ascii: "\"") {
            text = text.dropFirst().dropLast()
        }
        var seconds: Int64 = 0
        for byte in text {
            guard 0x30...0x39 ~= byte else { return 0 }
            seconds = min(seconds * 10 + Int64(byte - 0x30), longest)
        }
        return seconds
    }
}
