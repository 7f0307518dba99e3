import HTTP

/// The part of a cached response that a client gets, given its conditional and Range header fields (RFC 9110 sections
/// 13 and 14).
enum CachedResponseSelection {
    case full
    /// The client's copy is current, so it gets a 304.
    case notModified
    case range(Range<Int>)
    /// The requested range lies outside the body, so the client gets a 416.
    case unsatisfiableRange
}

extension CachedResponse {
    func part(for head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable)
        -> CachedResponseSelection
    {
        guard status == 200 else { return .full }
        var (etagMatches, since, range, isRangeValid) = (
            Bool?.none, Int64?.none, UnsafeRawBufferPointer?.none, true
        )
        for index in 0..<head.fieldCount {
            let field = fields[index]
            let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            switch field.name.count {
            case 5 where source.equalsIgnoringCase(field.name, "range"): range = value
            case 8 where source.equalsIgnoringCase(field.name, "if-range"): isRangeValid = matchesIfRange(value)
            case 13 where source.equalsIgnoringCase(field.name, "if-none-match"):
                etagMatches = etagMatches == true || matchesETag(in: field.value, of: source)
            case 17 where source.equalsIgnoringCase(field.name, "if-modified-since"):
                since = HTTPDate.seconds(in: value)
            case _: break
            }
        }
        if etagMatches ?? since.map(isUnmodified) ?? false { return .notModified }
        guard let range, isRangeValid else { return .full }
        switch RequestedByteRange(range, of: body.bytes.count) {
        case .full: return .full
        case .partial(let part): return .range(part)
        case .unsatisfiable: return .unsatisfiableRange
        }
    }

    private func isUnmodified(since: Int64) -> Bool {
        value(of: "last-modified:").flatMap { HTTPDate.seconds(in: $0) }.map { $0 <= since } ?? false
    }

    /// Whether an If-None-Match list matches this response's ETag by weak comparison (RFC 9110 section 8.8.3.2).
    private func matchesETag(in list: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        guard let etag = value(of: "etag:").map(Self.opaqueTag) else { return false }
        var position = list.start
        while let element = CommaSeparatedList.next(source.bytes, at: &position, to: list.end) {
            let tag = UnsafeRawBufferPointer(rebasing: source[element.range])
            if tag.equalsExactly("*") || Self.opaqueTag(tag).equalsExactly(etag) { return true }
        }
        return false
    }

    private static func opaqueTag(_ tag: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        tag.count > 2 && tag[0] == UInt8(ascii: "W") && tag[1] == UInt8(ascii: "/")
            ? UnsafeRawBufferPointer(rebasing: tag[2...]) : tag
    }

    /// Whether an If-Range value matches this response. Only a strong validator can match (RFC 9110 section 13.1.5).
    private func matchesIfRange(_ value: UnsafeRawBufferPointer) -> Bool {
        if value.first == UInt8(ascii: "\"") {
            return self.value(of: "etag:")?.equalsExactly(value) ?? false
        }
        return self.value(of: "last-modified:")?.equalsExactly(value) ?? false
    }
}
