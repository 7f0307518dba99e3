import HTTP

/// The body format of a response that the gateway generates itself.
enum LocalResponseFormat: UInt8 {
    case text, html, json
    /// A gRPC status in the response head, without a body (Trailers-Only).
    case grpc

    /// Chooses the format that the request's `Accept` fields prefer (RFC 9110 section 12.5.1); the first listed wins a
    /// tie. Clients that accept anything, such as command-line tools, get plain text.
    ///
    /// - Parameter head: The request head, either as received or as written for a backend.
    static func negotiate(inHead head: UnsafeRawBufferPointer) -> LocalResponseFormat {
        let (type, accept): (StaticString, StaticString) = ("content-type:", "accept:")
        let types = HeadLineIterator.values(of: type.buffer, in: head)
        if types.contains(where: { GRPCRequestInfo.isGRPCContentType($0, of: head) }) { return .grpc }
        var best = (form: LocalResponseFormat.text, quality: 0)
        for list in HeadLineIterator.values(of: accept.buffer, in: head) { choose(head, list, &best) }
        return best.form
    }

    private static func choose(
        _ head: UnsafeRawBufferPointer, _ list: HeadByteRange, _ best: inout (form: LocalResponseFormat, quality: Int)
    ) {
        let bytes = head.bytes
        var position = list.start
        while let element = QValueListElement.next(bytes, at: &position, to: list.end) {
            guard element.quality > best.quality, let form = format(head, element.name) else { continue }
            best = (form, element.quality)
        }
    }

    private static func format(_ text: UnsafeRawBufferPointer, _ type: HeadByteRange) -> LocalResponseFormat? {
        if text.equalsIgnoringCase(type, "text/html") || text.equalsIgnoringCase(type, "application/xhtml+xml") {
            return .html
        }
        if text.equalsIgnoringCase(type, "application/json")
            || text.equalsIgnoringCase(type, "application/problem+json")
        {
            return .json
        }
        return text.equalsIgnoringCase(type, "text/plain") || text.equalsIgnoringCase(type, "*/*") ? .text : nil
    }
}
