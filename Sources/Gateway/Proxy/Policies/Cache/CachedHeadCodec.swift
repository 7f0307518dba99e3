import HTTP
import Posix

/// Converts response heads to and from the form in which the cache stores them.
enum CachedHeadCodec {
    /// Returns the status code, reason phrase and end-to-end fields of a response, without framing fields and `Age`. A
    /// missing `Date` is added (RFC 9110 section 6.6.1).
    static func serialize(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, at now: WallTime
    ) -> [UInt8] {
        var bytes = Array("\(head.traits.status) ".utf8)
        bytes.reserveCapacity(head.byteCount + 64)
        bytes += source[head.reason.range]
        bytes += crlf
        for index in 0..<head.fieldCount
        where isEndToEnd(fields[index], head, source, fields) && !source.equalsIgnoringCase(fields[index].name, "age") {
            bytes += source[fields[index].name.range]
            bytes += ": ".utf8
            bytes += source[fields[index].value.range]
            bytes += crlf
        }
        if !head.hasDate { withUnsafeBytes(of: HTTPDate(now)) { bytes += Array("Date: ".utf8) + $0 + crlf } }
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

    /// Writes an HTTP/1.1 head in which the fields of a 304 replace the stored fields of the same name (RFC 9111 section
    /// 3.2). The stored `Date` never remains, because it would make the response old.
    static func merge(
        _ stored: CachedResponse, with head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable, into output: inout HeadWriter
    ) {
        let updates = (0..<head.fieldCount).map { fields[$0] }.filter { field in
            // The stored body keeps its encoding and extent.
            isEndToEnd(field, head, source, fields) && !source.equalsIgnoringCase(field.name, "content-encoding")
                && !source.equalsIgnoringCase(field.name, "content-range")
        }
        func write(_ field: HeaderField, of bytes: UnsafeRawBufferPointer) {
            output.write(field.name.start..<field.value.end, of: bytes)
            output.write("\r\n")
        }
        output.write("HTTP/1.1 ")
        output.write(0..<(stored.parsedFields.first?.name.start ?? stored.head.count), of: stored.head)
        for field in stored.parsedFields where field.known != .date {
            let name = UnsafeRawBufferPointer(rebasing: stored.head[field.name.range])
            if !updates.contains(where: { source.equalsIgnoringCase($0.name, name) }) { write(field, of: stored.head) }
        }
        for field in updates { write(field, of: source) }
        output.write("\r\n")
    }

    private static let crlf: [UInt8] = [.carriageReturn, .lineFeed]

    /// Whether a field is meant for the client, rather than for one connection or proxy (RFC 9111 section 3.1).
    private static func isEndToEnd(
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
            func isNamed(_ name: StaticString) -> Bool { source.equalsIgnoringCase(field.name, name) }
            if isNamed("proxy-authenticate") || isNamed("proxy-authentication-info") || isNamed("proxy-authorization") {
                return false
            }
            return !head.connectionNamesFields
                || !HeaderFieldCopier.isNamedInConnection(field.name, source, fields, count: head.fieldCount)
        }
    }
}
