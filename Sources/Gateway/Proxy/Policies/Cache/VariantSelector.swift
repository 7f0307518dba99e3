import HTTP

/// The properties of a request that select a cached response among those with the same key (RFC 9111 section 4.1).
struct VariantSelector: Equatable {
    /// Calls its second argument with each value of a request field. Returns false if the field cannot select a variant.
    typealias FieldValues = (UnsafeRawBufferPointer, (HeadByteRange, UnsafeRawBufferPointer) -> Void) -> Bool

    /// A response whose request has a longer variant key is not cached.
    static let maxKeyBytes = 16 << 10
    private static let acceptEncoding = Array("accept-encoding".utf8)

    /// The lowercase names of the request fields, sorted.
    private(set) var names: [[UInt8]] = []
    /// Whether the body depends on the coding that the gateway has negotiated for its own compression.
    private var includesCoding = false
    /// Whether `Accept-Encoding` is compared as text instead of by the known codings that it accepts.
    private var comparesEncodingText = false

    /// Selects every request.
    init() {}

    /// Derives the selector of a response from its `Vary` and `Content-Encoding`.
    ///
    /// - Parameters:
    ///   - request: The request head as the backend received it.
    ///   - variesByEncoding: Whether other responses for the key are selected by `Accept-Encoding`.
    init(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        request: UnsafeRawBufferPointer, _ compression: ResponseCompressionDecision, variesByEncoding: Bool
    ) throws(CacheRefusal) {
        includesCoding = compression != .none
        var names = variesByEncoding ? [Self.acceptEncoding] : []
        for index in 0..<head.fieldCount {
            let (name, value) = (fields[index].name, fields[index].value)
            if source.equalsIgnoringCase(name, "vary") {
                var position = value.start
                while let element = CommaSeparatedList.next(source.bytes, at: &position, to: value.end) {
                    if source.equalsIgnoringCase(element, "*") { throw .vary }
                    guard source[element.range].allSatisfy(ASCIICharacterSet.token.contains) else {
                        throw .invalidHeader
                    }
                    // The cache stores whole responses, and selects ranges itself.
                    if element.isEmpty || source.equalsIgnoringCase(element, "range") { continue }
                    names.append(source[element.range].map(\.lowercased))
                }
            } else if source.equalsIgnoringCase(name, "content-encoding"), !source.equalsIgnoringCase(value, "identity")
            {
                // Backends often omit `Vary` here. Unless the request accepts the coding in a way that the gateway
                // understands, only an identical request is known to get the same response.
                let coding = ContentCoding.allCases.first { $0.matches(value, in: source) }
                if coding.map(Self.preferences(in: request).accepts) != true { comparesEncodingText = true }
                names.append(Self.acceptEncoding)
            }
        }
        add(names)
    }

    private static func preferences(in request: UnsafeRawBufferPointer) -> AcceptEncodingPreferences {
        var preferences = AcceptEncodingPreferences()
        acceptEncoding.withUnsafeBytes { name in
            HeadLineIterator.forEachValue(of: name, in: request) { preferences.parse($0, of: request) }
        }
        return preferences
    }

    mutating func add(_ others: [[UInt8]]) {
        if !others.isEmpty { names = Set(names + others).sorted { $0.lexicographicallyPrecedes($1) } }
    }

    var variesByEncoding: Bool { names.contains(Self.acceptEncoding) }

    /// Whether all variants have the same content, apart from its encoding.
    var selectsOnlyEncoding: Bool { names.allSatisfy { $0 == Self.acceptEncoding } }

    /// Writes the variant key of a request that is being looked up into its `variantBuffer`. Returns nil if the request
    /// matches no variant.
    func key(
        for lookup: CacheLookupRequest, _ headers: inout BackendRequestHeaders, _ fields: borrowing HeaderFieldTable
    ) -> UnsafeRawBufferPointer? {
        writeKey(lookup.coding, lookup.ignoredCookies, into: lookup.variantBuffer) { name, body in
            headers.forEachUnambiguousValue(of: name, fields, body)
        }
    }

    /// Returns the variant key of the request that fills the cache, or nil if its response must not be stored.
    func key(for fill: CacheFill) -> [UInt8]? {
        let capacity = names.isEmpty ? 1 : Self.maxKeyBytes
        return withUnsafeTemporaryAllocation(byteCount: capacity, alignment: 1) { buffer in
            fill.requestHead.withUnsafeBytes { head in
                let key = writeKey(fill.coding, fill.ignoredCookies, into: buffer) { name, body in
                    HeadLineIterator.forEachValue(of: name, in: head) { body($0, head) }
                    return !HeadLineIterator(head).contains { line in
                        let end = head[line.range].firstIndex(of: .colon) ?? line.start
                        return head.isOtherSpelling(HeadByteRange(from: line.start, to: end), of: name)
                    }
                }
                return key.map { Array($0) }
            }
        }
    }

    /// Writes a key that also identifies this selector, so that the variants of all selectors can share one table.
    private func writeKey(
        _ coding: ContentCoding?, _ ignoredCookies: IgnoredNames, into buffer: UnsafeMutableRawBufferPointer,
        _ values: FieldValues
    ) -> UnsafeRawBufferPointer? {
        var output = HeadWriter(buffer)
        let codingMark: Unicode.Scalar =
            switch coding {
            case nil: "i"
            case .zstd: "z"
            case .br: "b"
            case .gzip: "g"
            }
        output.write(UInt8(ascii: includesCoding ? codingMark : "*"))
        for name in names {
            let isWritten = name.withUnsafeBytes { name in
                Self.writeField(name, ignoredCookies, comparesEncodingText: comparesEncodingText, to: &output, values)
            }
            guard isWritten else { return nil }
        }
        return output.bytes
    }

    /// Writes a request field in a form that is equal for requests whose fields have the same meaning. Only fields of
    /// known syntax are normalized, because in others even a space may tell two users apart.
    static func writeField(
        _ name: UnsafeRawBufferPointer, _ ignoredCookies: IgnoredNames, comparesEncodingText: Bool = false,
        to output: inout HeadWriter, _ values: FieldValues
    ) -> Bool {
        output.write(.lineFeed)
        output.write(name)
        if name.equalsExactly("accept-encoding"), !comparesEncodingText {
            var preferences = AcceptEncodingPreferences()
            guard values(name, { preferences.parse($0, of: $1) }) else { return false }
            output.write(UInt8(ascii: "="))
            output.write(decimal: UInt64(preferences.acceptedMask))
            return true
        }
        let isCaseless =
            name.equalsExactly("accept-language") || name.equalsExactly("accept-encoding")
            || name.equalsExactly("accept-charset")
        let filtersCookies = name.equalsExactly("cookie") && !ignoredCookies.isEmpty
        var isFirst = true
        return values(name) { range, source in
            let value = UnsafeRawBufferPointer(rebasing: source[range.range])
            if filtersCookies {
                return ignoredCookies.forEachKeptPair(in: value, separator: .semicolon) { pair in
                    output.write(.semicolon)
                    output.write(pair)
                }
            }
            output.write(isFirst ? ":" : isCaseless ? "," : ", ")
            isFirst = false
            guard isCaseless else { return output.write(value) }
            for byte in value where !byte.isWhitespace { output.write(byte.lowercased) }
        }
    }
}

extension BackendRequestHeaders {
    /// Like `forEachValue`, but returns false if the backend also gets a field that it may or may not treat as `name`.
    mutating func forEachUnambiguousValue(
        of name: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ body: (HeadByteRange, UnsafeRawBufferPointer) -> Void
    ) -> Bool {
        for index in 0..<head.fieldCount where source.isOtherSpelling(fields[index].name, of: name) {
            if forwards(fields[index], fields) { return false }
        }
        return forEachValue(of: name, fields, body)
    }
}

extension UnsafeRawBufferPointer {
    /// Whether only some backends treat the field name at `range` as `name`, such as `X_Tenant` for `X-Tenant`.
    fileprivate func isOtherSpelling(_ range: HeadByteRange, of name: UnsafeRawBufferPointer) -> Bool {
        Int(range.count) == name.count && !equalsIgnoringCase(range, name)
            && self[range.range].elementsEqual(name) { $0.cgiNormalized == $1.cgiNormalized }
    }
}
