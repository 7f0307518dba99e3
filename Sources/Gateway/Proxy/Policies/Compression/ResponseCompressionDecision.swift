import HTTP

/// How a route's compression policy affects one response.
package enum ResponseCompressionDecision: Equatable {
    case none
    /// The response is not compressed for this client but would be for others, so it needs `Vary: Accept-Encoding`.
    case varies
    /// The response is a 304 for a representation that the gateway may have compressed, so it needs a weak `ETag` and
    /// `Vary: Accept-Encoding`.
    case weakensETag
    case compresses(ContentCoding)

    /// Updates the response's `Content-Encoding`, `ETag`, `Accept-Ranges` and `Vary` fields to reflect whether the
    /// gateway compresses it.
    func apply(
        to fields: borrowing HeaderFieldTable, count: Int, of source: UnsafeRawBufferPointer,
        into output: inout HeadWriter
    ) {
        switch self {
        case .none: return
        case .varies: break
        case .weakensETag: Self.weakenETag(fields, count, source, &output)
        case .compresses(let coding):
            output.write(coding.fieldLine)
            Self.weakenETag(fields, count, source, &output)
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
        case .varies, .weakensETag: output.write("Gwnode-Cache: varies\r\n")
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

    /// Makes a strong `ETag` weak, because differently encoded bodies must not share a strong validator (RFC 9110
    /// section 8.8.1).
    private static func weakenETag(
        _ fields: borrowing HeaderFieldTable, _ count: Int, _ source: UnsafeRawBufferPointer, _ output: inout HeadWriter
    ) {
        for index in 0..<count
        where fields[index].known != .dropped && source.equalsIgnoringCase(fields[index].name, "etag") {
            let value = fields[index].value
            if value.isEmpty || source[value.start] != UInt8(ascii: "\"") { continue }
            fields.drop(index)
            output.write("ETag: W/")
            output.write(value, of: source)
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
