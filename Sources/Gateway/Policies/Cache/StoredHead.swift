import Posix

/// What is kept of a head.
enum StoredHead {
    /// Status, reason, and all fields that are for everybody.
    static func copy(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> [UInt8] {
        var lines = Array("\(head.traits.status) ".utf8)
        lines += source[head.reason.range]
        lines += end
        for index in 0..<head.fieldCount where isKept(fields[index], head, source, fields) {
            lines += source[fields[index].name.range]
            lines += [.colon, .space]
            lines += source[fields[index].value.range]
            lines += end
        }
        return lines
    }

    /// The fields of what `copy` has made.
    static func lines(of head: UnsafeRawBufferPointer) -> [HeaderField] {
        var lines: [HeaderField] = []
        var position = (head.firstIndex(of: .lineFeed) ?? -1) + 1
        var field = HeaderField(name: .empty, value: .empty, known: .unknown)
        while (try? FieldLine.next(head.bytes, at: &position, into: &field)) == true { lines.append(field) }
        return lines
    }

    private static let end: [UInt8] = [.carriageReturn, .lineFeed]

    private static func isKept(
        _ field: HeaderField, _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing FieldTable
    ) -> Bool {
        switch field.known {
        case .connection, .contentLength, .transferEncoding, .te, .trailer, .upgrade, .keepAlive, .proxyConnection,
            .dropped:
            return false
        case .unknown, .date, .host, .expect, .http2Settings, .forwardedFor, .forwardedProto, .forwardedHost,
            .forwarded, .maxForwards, .traceparent, .tracestate, .clientCertificateSubject, .realIP, .proxyStatement,
            .imitation:
            if source.equals(field.name, "age") { return false }
            return !head.connectionNamesFields
                || !ForwardedFields.connectionNames(field.name, source, fields, count: head.fieldCount)
        }
    }

    /// The fields of requests by which an answer was chosen, in lower case: those of the route, and those that the answer names.
    static func selectingNames(
        _ own: [[UInt8]], _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing FieldTable
    ) -> [[UInt8]] {
        var names = Set(own)
        for index in 0..<head.fieldCount where source.equals(fields[index].name, "vary") {
            let list = fields[index].value
            var position = list.start
            while let element = ListElements.next(source.bytes, at: &position, to: list.end) {
                if !element.isEmpty { names.insert(source[element.range].map(\.lowercased)) }
            }
        }
        return names.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// Whether the head of a 304 has a field that takes the place of this line.
    static func isReplaced(
        _ line: ByteSlice, of stored: UnsafeRawBufferPointer, _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing FieldTable
    ) -> Bool {
        guard let colon = stored[line.range].firstIndex(of: .colon) else { return false }
        let name = UnsafeRawBufferPointer(rebasing: stored[line.start..<colon])
        for index in 0..<head.fieldCount where fields[index].name.count == name.count {
            if source.equals(fields[index].name, name) { return true }
        }
        return false
    }
}
