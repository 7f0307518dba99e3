import HTTP

/// An entity tag (RFC 9110 section 8.8.3).
///
/// Differently encoded bodies must not share a strong tag, so compression turns `"a"` into `"a-gw-gzip"`. Unlike a weak
/// tag, that can be translated back for `If-Match`. The mark differs from Apache's `-gzip`, which a backend may use.
struct EntityTag {
    let text: UnsafeRawBufferPointer
    /// The tag without `W/` and quotes.
    let opaque: UnsafeRawBufferPointer
    let isStrong: Bool

    init(_ text: UnsafeRawBufferPointer) {
        self.text = text
        let isWeak = text.starts(with: "W/".utf8)
        let rest = text.dropFirst(isWeak ? 2 : 0)
        let isQuoted = rest.count > 1 && rest.first == .doubleQuote && rest.last == .doubleQuote
        opaque = UnsafeRawBufferPointer(rebasing: isQuoted ? rest.dropFirst().dropLast() : rest)
        isStrong = isQuoted && !isWeak
    }

    /// Returns the tags of a list, in which a tag may contain commas.
    static func list(_ list: UnsafeRawBufferPointer) -> some Sequence<EntityTag> {
        sequence(state: list[...]) { rest in
            rest = rest.drop { $0 == .comma || $0.isWhitespace }
            var isInQuotes = false
            let tag = rest.prefix { byte in
                if byte == .doubleQuote { isInQuotes.toggle() }
                return isInQuotes || byte != .comma && !byte.isWhitespace
            }
            rest = rest[tag.endIndex...]
            return tag.isEmpty ? nil : EntityTag(UnsafeRawBufferPointer(rebasing: tag))
        }
    }

    func matchesWeakly(_ other: EntityTag) -> Bool { opaque.equalsExactly(other.opaque) }

    /// Returns the opaque part of the backend's tag, if this is the tag of a body that the gateway has compressed.
    func opaque(withoutMarkOf coding: ContentCoding) -> UnsafeRawBufferPointer? {
        let mark = Self.mark(of: coding)
        guard UnsafeRawBufferPointer(rebasing: opaque.suffix(mark.utf8CodeUnitCount)).equalsExactly(mark) else {
            return nil
        }
        return UnsafeRawBufferPointer(rebasing: opaque.dropLast(mark.utf8CodeUnitCount))
    }

    func write(markedWith coding: ContentCoding, to output: inout HeadWriter) {
        output.write(.doubleQuote)
        output.write(opaque)
        output.write(Self.mark(of: coding))
        output.write(.doubleQuote)
    }

    private static func mark(of coding: ContentCoding) -> StaticString {
        switch coding {
        case .zstd: "-gw-zstd"
        case .br: "-gw-br"
        case .gzip: "-gw-gzip"
        }
    }

    /// Replaces the `If-Match` and `If-None-Match` lines that have tags of compressed bodies by lines with the backend's
    /// tags. Returns whether a 304 would refer to a body that is compressed with `coding`.
    ///
    /// - Parameter coding: The coding that was negotiated with the client.
    static func restoreBackendTags(
        in head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        coding: ContentCoding?, into output: inout HeadWriter
    ) -> Bool {
        // A GET selects one representation, whereas a change applies to all of them. In particular, a range of the
        // uncompressed body must never continue a compressed one.
        let isSelecting = head.traits.method == .get || head.traits.method == .head
        func restored(_ tag: EntityTag) -> UnsafeRawBufferPointer? {
            if isSelecting { return coding.flatMap(tag.opaque) }
            return tag.opaque(withoutMarkOf: .zstd) ?? tag.opaque(withoutMarkOf: .br)
                ?? tag.opaque(withoutMarkOf: .gzip)
        }
        var validatesCompressedBody = false
        for index in 0..<head.fieldCount {
            let (field, kind) = (fields[index], ConditionalField(fields[index].name, of: source))
            guard kind == .ifMatch || kind == .ifNoneMatch, field.known != .dropped else { continue }
            let tags = list(UnsafeRawBufferPointer(rebasing: source[field.value.range]))
            guard tags.contains(where: { restored($0) != nil }) else { continue }
            if kind == .ifNoneMatch { validatesCompressedBody = true }
            fields.drop(index)
            output.write(field.name, of: source)
            for (position, tag) in tags.enumerated() {
                output.write(position == 0 ? ": " : ", ")
                guard let opaque = restored(tag) else {
                    output.write(tag.text)
                    continue
                }
                output.write(tag.isStrong ? "\"" : "W/\"")
                output.write(opaque)
                output.write(.doubleQuote)
            }
            output.write("\r\n")
        }
        return validatesCompressedBody
    }
}
