import HTTP

/// A cached response or a file, against which conditional and range requests are evaluated (RFC 9110 sections 13 and
/// 14).
protocol Representation {
    var etag: UnsafeRawBufferPointer? { get }
    var lastModified: UnsafeRawBufferPointer? { get }
    var size: Int { get }
}

extension Representation {
    /// Evaluates `If-Match` and `If-Unmodified-Since`, which only an origin server does. Returns nil if that takes an
    /// entity tag and there is none.
    func meetsPreconditions(
        of head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    )
        -> Bool?
    {
        var (etagMatches, since) = (Bool?.none, Int64?.none)
        for index in 0..<head.fieldCount {
            let field = fields[index]
            switch field.name.count {
            case 8 where source.equalsIgnoringCase(field.name, "if-match"):
                etagMatches = etagMatches == true || matchesETag(in: field.value, of: source, weakly: false)
            case 19 where source.equalsIgnoringCase(field.name, "if-unmodified-since"):
                since = HTTPDate.seconds(in: UnsafeRawBufferPointer(rebasing: source[field.value.range]))
            case _: break
            }
        }
        if etagMatches == false, etag == nil { return nil }
        return etagMatches ?? since.flatMap(isUnmodified) ?? true
    }

    func requestedPart(
        for head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> CachedResponseSelection {
        var (etagMatches, since, range, isRangeValid) = (Bool?.none, Int64?.none, UnsafeRawBufferPointer?.none, true)
        for index in 0..<head.fieldCount {
            let field = fields[index]
            let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            switch field.name.count {
            case 5 where source.equalsIgnoringCase(field.name, "range"): range = value
            case 8 where source.equalsIgnoringCase(field.name, "if-range"): isRangeValid = matchesIfRange(value)
            case 13 where source.equalsIgnoringCase(field.name, "if-none-match"):
                etagMatches = etagMatches == true || matchesETag(in: field.value, of: source, weakly: true)
            case 17 where source.equalsIgnoringCase(field.name, "if-modified-since"):
                since = HTTPDate.seconds(in: value)
            case _: break
            }
        }
        if etagMatches ?? since.flatMap(isUnmodified) ?? false { return .notModified }
        guard let range, isRangeValid, head.traits.method == .get else { return .full }
        switch RequestedByteRange(range, of: size) {
        case .full: return .full
        case .partial(let part): return .range(part)
        case .unsatisfiable: return .unsatisfiableRange
        }
    }

    /// Returns nil if the response has no valid `Last-Modified`.
    private func isUnmodified(since: Int64) -> Bool? {
        lastModified.flatMap { HTTPDate.seconds(in: $0) }.map { $0 <= since }
    }

    /// Whether a list of entity tags matches the response (RFC 9110 section 8.8.3.2).
    private func matchesETag(in list: HeadByteRange, of source: UnsafeRawBufferPointer, weakly: Bool) -> Bool {
        let etag = etag
        var position = list.start
        while let element = CommaSeparatedList.next(source.bytes, at: &position, to: list.end) {
            let tag = UnsafeRawBufferPointer(rebasing: source[element.range])
            if tag.equalsExactly("*") { return true }
            guard let etag else { continue }
            if weakly ? Self.opaqueTag(tag).equalsExactly(Self.opaqueTag(etag)) : tag.equalsExactly(etag) {
                return true
            }
        }
        return false
    }

    private static func opaqueTag(_ tag: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        tag.count > 2 && tag[0] == UInt8(ascii: "W") && tag[1] == UInt8(ascii: "/")
            ? UnsafeRawBufferPointer(rebasing: tag[2...]) : tag
    }

    /// Whether an If-Range value matches the response. Only a strong validator can match (RFC 9110 section 13.1.5).
    private func matchesIfRange(_ value: UnsafeRawBufferPointer) -> Bool {
        (value.first == UInt8(ascii: "\"") ? etag : lastModified)?.equalsExactly(value) ?? false
    }
}
