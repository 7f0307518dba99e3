/// The directives of a response's `Cache-Control` or `CDN-Cache-Control` (RFC 9111 section 5.2.2, RFC 5861, RFC 9213).
/// Durations are in seconds.
public struct CacheDirectives: Equatable {
    /// Whether a line of the field was parsed, even an invalid one.
    public private(set) var isPresent = false
    public private(set) var isValid = true
    public private(set) var hasNoStore = false
    public private(set) var isPrivate = false
    public private(set) var hasNoCache = false
    /// Whether the response has `must-revalidate` or `proxy-revalidate`.
    public private(set) var mustRevalidate = false
    public private(set) var mustUnderstand = false
    public private(set) var isPublic = false
    public private(set) var maxAge: Int64?
    public private(set) var sharedMaxAge: Int64?
    public private(set) var staleWhileRevalidate: Int64?
    public private(set) var staleIfError: Int64?

    public static let maxDeltaSeconds = Int64(1) << 31

    public init() {}

    /// Adds the directives of one `Cache-Control` line. Of a duration that is repeated, the shortest counts.
    public mutating func parse(_ list: HeadByteRange, of source: UnsafeRawBufferPointer) {
        isPresent = true
        func tokenEnd(from start: Int) -> Int {
            source[start..<list.end].firstIndex { !ASCIICharacterSet.token.contains($0) } ?? list.end
        }
        var position = list.start
        while let start = source[position..<list.end].firstIndex(where: { $0 != .comma && !$0.isWhitespace }) {
            let name = HeadByteRange(from: start, to: tokenEnd(from: start))
            var argument = HeadByteRange.empty
            position = name.end
            if position < list.end, source[position] == UInt8(ascii: "=") {
                if let end = Self.closingQuote(from: position + 1, to: list.end, source) {
                    (argument, position) = (HeadByteRange(from: position + 2, to: end), end + 1)
                } else {
                    argument = HeadByteRange(from: position + 1, to: tokenEnd(from: position + 1))
                    position = argument.end
                }
            }
            position = ByteScanner.skipWhitespace(source.bytes, from: position, to: list.end)
            guard !name.isEmpty, position == list.end || source[position] == .comma else { return isValid = false }
            add(name, seconds: Self.deltaSeconds(argument, of: source), source)
        }
    }

    /// Adds the directives of one `CDN-Cache-Control` line, which is a Structured Field dictionary.
    public mutating func parseTargeted(_ value: HeadByteRange, of source: UnsafeRawBufferPointer) {
        if value.isEmpty { return }
        isPresent = true
        var parser = StructuredDictionaryParser(value, of: source)
        do {
            while let (key, value) = try parser.next() {
                switch value {
                case .boolean(false) where source.equalsIgnoringCase(key, "public"): isPublic = false
                case .integer(let seconds) where seconds >= 0:
                    add(key, seconds: min(seconds, Self.maxDeltaSeconds), source)
                case .boolean, .integer, .other: add(key, seconds: nil, source)
                }
            }
        } catch {
            isValid = false
            // An invalid field is ignored (RFC 9213 section 2.1), but a prohibition in it is still what its author meant.
            func mentions(_ word: StaticString) -> Bool {
                let count = word.utf8CodeUnitCount
                return value.range.dropLast(count - 1).contains {
                    source.equalsIgnoringCase(HeadByteRange(offset: $0, count: count), word)
                }
            }
            if mentions("no-store") { hasNoStore = true }
            if mentions("no-cache") { hasNoCache = true }
            if mentions("private") { isPrivate = true }
        }
    }

    private mutating func add(_ name: HeadByteRange, seconds: Int64?, _ source: UnsafeRawBufferPointer) {
        func isNamed(_ text: StaticString) -> Bool { source.equalsIgnoringCase(name, text) }
        var isDuration = false
        func shorten(_ duration: inout Int64?) {
            isDuration = true
            duration = seconds.map { min($0, duration ?? $0) }
        }
        switch name.count {
        case 6 where isNamed("public"): isPublic = true
        case 7 where isNamed("private"): isPrivate = true
        case 7 where isNamed("max-age"): shorten(&maxAge)
        case 8 where isNamed("s-maxage"): shorten(&sharedMaxAge)
        case 8 where isNamed("no-store"): hasNoStore = true
        case 8 where isNamed("no-cache"): hasNoCache = true
        case 14 where isNamed("stale-if-error"): shorten(&staleIfError)
        case 15 where isNamed("must-understand"): mustUnderstand = true
        case 15 where isNamed("must-revalidate"), 16 where isNamed("proxy-revalidate"): mustRevalidate = true
        case 22 where isNamed("stale-while-revalidate"): shorten(&staleWhileRevalidate)
        case _: break
        }
        if isDuration, seconds == nil { isValid = false }
    }

    /// Returns the index of the quote that ends the quoted string at `start`, or nil if there is no such string.
    private static func closingQuote(from start: Int, to end: Int, _ source: UnsafeRawBufferPointer) -> Int? {
        guard start < end, source[start] == .doubleQuote else { return nil }
        var index = start + 1
        while index < end, source[index] != .doubleQuote { index += source[index] == .backslash ? 2 : 1 }
        return index < end ? index : nil
    }

    /// Parses a delta-seconds value (RFC 9111 section 1.2.2), or returns nil if it is invalid.
    public static func deltaSeconds(_ value: HeadByteRange, of source: UnsafeRawBufferPointer) -> Int64? {
        let digits = source[value.range]
        guard !digits.isEmpty, digits.allSatisfy({ 0x30...0x39 ~= $0 }) else { return nil }
        return digits.reduce(0) { min($0 * 10 + Int64($1 - 0x30), maxDeltaSeconds) }
    }
}
