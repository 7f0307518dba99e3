import HTTP
import Posix

/// Converts response heads to and from the form in which the cache stores them.
enum CachedHeadCodec {
    /// Returns the status code, reason phrase and end-to-end fields of a response, without framing fields and `Origin`.
    static func serialize(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> [UInt8] {
        var bytes = Array("\(head.traits.status) ".utf8)
        bytes += source[head.reason.range]
        bytes += crlf
        for index in 0..<head.fieldCount where isStored(fields[index], head, source, fields) {
            bytes += source[fields[index].name.range]
            bytes += [.colon, .space]
            bytes += source[fields[index].value.range]
            bytes += crlf
        }
        return bytes
    }

    /// Returns the positions of the fields in a head that `serialize` has produced.
    static func parseFields(of head: UnsafeRawBufferPointer) -> [HeaderField] {
        var parsed: [HeaderField] = []
        var position = (head.firstIndex(of: .lineFeed) ?? -1) + 1
        var field = HeaderField(name: .empty, value: .empty, known: .unknown)
        while (try? FieldLineParser.next(head.bytes, at: &position, into: &field)) == true { parsed.append(field) }
        return parsed
    }

    private static let crlf: [UInt8] = [.carriageReturn, .lineFeed]

    private static func isStored(
        _ field: HeaderField, _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        switch field.known {
        case .connection, .contentLength, .transferEncoding, .te, .trailer, .upgrade, .keepAlive, .proxyConnection,
            .dropped:
            return false
        case .unknown, .date, .host, .expect, .http2Settings, .forwardedFor, .forwardedProto, .forwardedHost,
            .forwarded, .maxForwards, .traceparent, .tracestate, .clientCertificateSubject, .realIP, .proxyAsserted,
            .lookalike:
            if source.equalsIgnoringCase(field.name, "age") { return false }
            return !head.connectionNamesFields
                || !HeaderFieldCopier.isNamedInConnection(field.name, source, fields, count: head.fieldCount)
        }
    }

    /// Returns the sorted lowercase names of the request fields that select a variant: the route's key headers and
    /// those in the response's `Vary`.
    static func varyFieldNames(
        _ keyHeaders: [[UInt8]], _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> [[UInt8]] {
        var names = Set(keyHeaders)
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, "vary") {
            let list = fields[index].value
            var position = list.start
            while let element = CommaSeparatedList.next(source.bytes, at: &position, to: list.end) {
                if !element.isEmpty { names.insert(source[element.range].map(\.lowercased)) }
            }
        }
        return names.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// Whether a 304 response has a field that replaces this line of the stored head (RFC 9111 section 3.2).
    static func isReplaced(
        _ line: HeadByteRange, of stored: UnsafeRawBufferPointer, _ head: ResponseHead,
        _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable
    ) -> Bool {
        guard let colon = stored[line.range].firstIndex(of: .colon) else { return false }
        let name = UnsafeRawBufferPointer(rebasing: stored[line.start..<colon])
        for index in 0..<head.fieldCount where fields[index].name.count == name.count {
            if source.equalsIgnoringCase(fields[index].name, name) { return true }
        }
        return false
    }
}
