import HTTP
import Model

/// The compiled form of a route's `CompressionPolicy`.
struct CompiledCompressionPolicy {
    /// A media type pattern, split at its `*`. Without a wildcard, `prefix` is the whole type.
    private struct MediaTypePattern {
        var prefix: UnsafeRawBufferPointer
        var suffix: UnsafeRawBufferPointer
        var hasWildcard: Bool

        func matches(_ type: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
            guard hasWildcard else { return type.count == prefix.count && source.equalsIgnoringCase(type, prefix) }
            guard type.count >= prefix.count + suffix.count else { return false }
            return source.equalsIgnoringCase(type.start..<type.start + prefix.count, prefix)
                && source.equalsIgnoringCase(type.end - suffix.count..<type.end, suffix)
        }
    }

    private let codings: UnsafeBufferPointer<ContentCoding>
    private let types: UnsafeBufferPointer<MediaTypePattern>
    private let minimumBytes: UInt64
    private let levels: CompressionPolicy.Levels
    /// The route's `responseHeaders`, which come before compression. The policy has its own reference, because a node that
    /// compresses for another node does not apply them.
    private let responseHeaders: UnsafePointer<ResponseHeaderEdits>?

    init(_ policy: CompressionPolicy, after edits: UnsafePointer<ResponseHeaderEdits>?, in arena: MemoryArena) {
        responseHeaders = edits
        codings = arena.copy(policy.encodings)
        types = arena.copy(
            policy.types.map { type in
                let parts = type.split(separator: "*", omittingEmptySubsequences: false).map(String.init)
                return MediaTypePattern(
                    prefix: arena.copy(parts[0]), suffix: arena.copy(parts.count > 1 ? parts[1] : ""),
                    hasWildcard: parts.count > 1)
            })
        minimumBytes = UInt64(policy.minimumBytes)
        levels = policy.levels
    }

    func level(of coding: ContentCoding) -> Int32 {
        switch coding {
        case .zstd: Int32(levels.zstd)
        case .br: Int32(levels.br)
        case .gzip: Int32(levels.gzip)
        }
    }

    /// Negotiates the content coding for a request, or returns nil for no compression. Range requests are never
    /// compressed, because ranges refer to the uncompressed content.
    func coding(
        for head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> ContentCoding? {
        AcceptEncodingPreferences.negotiate(codings, for: head, of: source, fields)
    }

    /// Decides how compression affects a response other than a 304, by the fields that the client gets.
    ///
    /// - Parameters:
    ///   - length: The length of the body, if known.
    ///   - coding: The coding that was negotiated with the client.
    ///   - buffer: Scratch space for the lines that the route adds.
    func effect(
        on head: ResponseHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, length: UInt64?,
        for coding: ContentCoding?, _ variables: RequestVariables?, using buffer: UnsafeMutableRawBufferPointer
    ) -> ResponseCompressionDecision {
        let status = head.traits.status
        guard status >= 200, status != 204, status != 206, length ?? .max >= minimumBytes else { return .none }
        var (hasCompressibleType, isPrevented) = (false, false)
        func consider(_ field: HeaderField, of bytes: UnsafeRawBufferPointer) {
            // A body stays encoded even if the route removes the field that says so.
            if field.known == .dropped, !bytes.equalsIgnoringCase(field.name, "content-encoding") { return }
            if bytes.equalsIgnoringCase(field.name, "content-type") {
                hasCompressibleType = isCompressible(type: field.value, of: bytes)
            } else if Self.preventsCompression(field, of: bytes) {
                isPrevented = true
            }
        }
        if let responseHeaders {
            var output = HeadWriter(buffer)
            fields.restoringAfterward(count: head.fieldCount) {
                responseHeaders.pointee.variant(for: status, from: .content).pointee.edits.apply(
                    to: fields, count: head.fieldCount, of: source, variables, into: &output)
                for index in 0..<head.fieldCount { consider(fields[index], of: source) }
            }
            let lines = output.bytes ?? .empty
            var (position, field) = (0, HeaderField(name: .empty, value: .empty, known: .unknown))
            while position < lines.count, (try? FieldLineParser.next(lines.bytes, at: &position, into: &field)) == true
            {
                consider(field, of: lines)
            }
        } else {
            for index in 0..<head.fieldCount { consider(fields[index], of: source) }
        }
        return isPrevented || !hasCompressibleType ? .none : coding.map { .compresses($0) } ?? .varies
    }

    /// Whether the policy covers this `Content-Type`. Server-sent events and gRPC are never compressed, because their
    /// messages must arrive without delay.
    private func isCompressible(type value: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        let end = source[value.range].firstIndex(of: .semicolon) ?? value.end
        let type = HeadByteRange(
            from: value.start, to: ByteScanner.trimWhitespace(source.bytes, from: value.start, to: end))
        if source.equalsIgnoringCase(type, "text/event-stream") || GRPCRequestInfo.isGRPCContentType(value, of: source)
        {
            return false
        }
        return types.contains { $0.matches(type, of: source) }
    }

    /// Whether a response field rules out compression: `no-transform`, an existing encoding, or a digest or range that
    /// compression would invalidate.
    private static func preventsCompression(_ field: HeaderField, of source: UnsafeRawBufferPointer) -> Bool {
        switch field.name.count {
        case 6: return source.equalsIgnoringCase(field.name, "digest")
        case 11:
            return source.equalsIgnoringCase(field.name, "content-md5")
                || source.equalsIgnoringCase(field.name, "repr-digest")
        case 13:
            if source.equalsIgnoringCase(field.name, "content-range") { return true }
            return source.equalsIgnoringCase(field.name, "cache-control")
                && source.hasElement("no-transform", in: field.value)
        case 14: return source.equalsIgnoringCase(field.name, "content-digest")
        case 16:
            return source.equalsIgnoringCase(field.name, "content-encoding")
                && !source.equalsIgnoringCase(field.value, "identity")
        case _: return false
        }
    }
}

extension UnsafeRawBufferPointer {
    /// Whether a comma-separated list contains `token`, ignoring case.
    func hasElement(_ token: StaticString, in list: HeadByteRange) -> Bool {
        var position = list.start
        while let element = CommaSeparatedList.next(bytes, at: &position, to: list.end) {
            if equalsIgnoringCase(element, token) { return true }
        }
        return false
    }
}
