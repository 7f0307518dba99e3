import HTTP

/// How a route's compression policy affects one response.
package enum ResponseCompressionDecision: Equatable {
    case none
    /// The response is not compressed for this client but would be for others, so it needs `Vary: Accept-Encoding`.
    case varies
    /// The response is a 304 for a body that the gateway has compressed, so it needs that body's `ETag` and
    /// `Vary: Accept-Encoding`.
    case validates(ContentCoding)
    case compresses(ContentCoding)

    /// The coding of the body that the response has or refers to.
    var coding: ContentCoding? {
        switch self {
        case .none, .varies: nil
        case .validates(let coding), .compresses(let coding): coding
        }
    }

    /// Updates the response's `Content-Encoding`, `ETag`, `Accept-Ranges` and `Vary` fields to reflect whether the
    /// gateway compresses it.
    func apply(
        to fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer,
        into output: inout HeadWriter
    ) {
        switch self {
        case .none: return
        case .varies: break
        case .validates(let coding): Self.markETag(with: coding, fields, count, source, &output)
        case .compresses(let coding):
            output.write(coding.fieldLine)
            Self.markETag(with: coding, fields, count, source, &output)
            for index in 0..<count {
                // Any `Content-Encoding` from the backend is `identity` here, because encoded responses are never
                // compressed.
                let isCoding = source.equalsIgnoringCase(fields[index].name, "content-encoding")
                if isCoding || source.equalsIgnoringCase(fields[index].name, "accept-ranges") { fields.drop(index) }
            }
        }
        Self.writeVary(fields, count, source, &output)
    }

    /// Writes the `Gwnode-Cache` field that tells a node fetching from this node's cache whether the body was
    /// compressed. That node stores the rest of the head as the backend sent it.
    func writeForPeer(to output: inout HeadWriter) {
        switch self {
        case .none: output.write("Gwnode-Cache: plain\r\n")
        case .varies, .validates: output.write("Gwnode-Cache: varies\r\n")
        case .compresses: output.write("Gwnode-Cache: compressed\r\n")
        }
    }

    /// Parses the `Gwnode-Cache` value with which another node's cache states whether it compressed the body with
    /// `coding`. Returns nil if the value is invalid.
    static func fromPeer(
        _ value: HeadByteRange, of source: UnsafeRawBufferPointer, for coding: ContentCoding?
    ) -> ResponseCompressionDecision? {
        if source.equalsIgnoringCase(value, "plain") { return ResponseCompressionDecision.none }
        if source.equalsIgnoringCase(value, "varies") { return .varies }
        guard let coding, source.equalsIgnoringCase(value, "compressed") else { return nil }
        return .compresses(coding)
    }

    /// Replaces a strong `ETag` by that of the compressed body.
    private static func markETag(
        with coding: ContentCoding, _ fields: borrowing HeaderFieldTable, _ count: Int,
        _ source: UnsafeRawBufferPointer, _ output: inout HeadWriter
    ) {
        for index in 0..<count
        where fields[index].known != .dropped && source.equalsIgnoringCase(fields[index].name, "etag") {
            let tag = EntityTag(UnsafeRawBufferPointer(rebasing: source[fields[index].value.range]))
            guard tag.isStrong else { continue }
            fields.drop(index)
            output.write("ETag: ")
            tag.write(markedWith: coding, to: &output)
            output.write("\r\n")
        }
    }

    /// Adds `Accept-Encoding` to `Vary` and merges all `Vary` fields into one, because some caches read only the first.
    private static func writeVary(
        _ fields: borrowing HeaderFieldTable, _ count: Int, _ source: UnsafeRawBufferPointer, _ output: inout HeadWriter
    ) {
        func isVary(_ index: Int) -> Bool {
            fields[index].known != .dropped && source.equalsIgnoringCase(fields[index].name, "vary")
        }
        for index in 0..<count where isVary(index) {
            let value = fields[index].value
            if source.hasElement("accept-encoding", in: value) || source.hasElement("*", in: value) { return }
        }
        output.write("Vary: ")
        for index in 0..<count where isVary(index) {
            output.write(fields[index].value, of: source)
            output.write(", ")
            fields.drop(index)
        }
        output.write("Accept-Encoding\r\n")
    }
}
