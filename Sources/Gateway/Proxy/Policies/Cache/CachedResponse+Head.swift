import HTTP
import Posix

/// How a cached response came to be served (RFC 9211 section 2).
enum CachedResponseOrigin {
    case hit
    /// The request was forwarded because the response was stale. The status is 0 if no backend responded.
    case forwarded(status: UInt16)

    fileprivate func write(to output: inout HeadWriter) {
        guard case .forwarded(let status) = self else { return output.write("gwnode; hit") }
        output.write("gwnode; fwd=stale")
        if status == 0 { return }
        output.write("; fwd-status=")
        output.write(decimal: UInt64(status))
    }
}

extension CachedResponse {
    /// The number of fields that serving from the cache can add: `Date`, `Content-Range`, `Age` and `Cache-Status`.
    static let addedFields = 4

    /// Writes the cached head as a backend would send it, and fills `fields` as the parser would. Returns nil if the
    /// head does not fit.
    ///
    /// - Parameter origin: What `Cache-Status` reports.
    func writeHead(
        of part: CachedResponseSelection, from origin: CachedResponseOrigin, at now: Instant,
        _ fields: borrowing HeaderFieldTable,
        into buffer: UnsafeMutableRawBufferPointer
    ) -> ResponseHead? {
        var (result, output) = (ResponseHead(), HeadWriter(buffer))
        let linesStart = parsedFields.first?.name.start ?? head.count
        result.traits.status = writeStatus(of: part, upTo: linesStart, to: &output)
        result.reason = HeadByteRange(from: 4, to: output.end - 2)
        let shift = UInt32(truncatingIfNeeded: output.end - linesStart)
        output.write(linesStart..<head.count, of: head)
        for var field in parsedFields {
            if field.known == .date { result.hasDate = true }
            if case .notModified = part, head.equalsIgnoringCase(field.name, "content-type") { field.known = .dropped }
            if case .unsatisfiableRange = part, appliesOnlyToContent(field) { field.known = .dropped }
            field.name.offset &+= shift
            field.value.offset &+= shift
            fields[result.fieldCount] = field
            result.fieldCount += 1
        }
        if let field = part.writeContentRange(ofLength: body.bytes.count, to: &output) {
            fields[result.fieldCount] = field
            result.fieldCount += 1
        }
        let age = age(at: now) / 1000
        fields[result.fieldCount] = output.writeField("Age") { $0.write(decimal: UInt64(age)) }
        fields[result.fieldCount + 1] = output.writeField("Cache-Status") { output in
            let ttl = freshness.lifetime / 1000 - age
            origin.write(to: &output)
            output.write(ttl < 0 ? "; ttl=-" : "; ttl=")
            output.write(decimal: ttl.magnitude)
            if isFromPeer { output.write("; detail=other-node") }
        }
        result.fieldCount += 2
        output.write("\r\n")
        guard let count = output.count else { return nil }
        result.byteCount = count
        return result
    }

    /// A 416 has no body to decode, and with the content's lifetime, other caches would serve it in place of the content.
    private func appliesOnlyToContent(_ field: HeaderField) -> Bool {
        func isNamed(_ name: StaticString) -> Bool { head.equalsIgnoringCase(field.name, name) }
        return isNamed("cache-control") || isNamed("cdn-cache-control") || isNamed("expires")
            || isNamed("content-encoding")
    }

    private func writeStatus(of part: CachedResponseSelection, upTo end: Int, to output: inout HeadWriter) -> UInt16 {
        switch part {
        case .full:
            output.write(0..<end, of: head)
            return status
        case .notModified:
            output.write("304 Not Modified\r\n")
            return 304
        case .range:
            output.write("206 Partial Content\r\n")
            return 206
        case .unsatisfiableRange:
            output.write("416 Range Not Satisfiable\r\n")
            return 416
        }
    }

}

extension CachedResponseSelection {
    func writeContentRange(ofLength length: Int, to output: inout HeadWriter) -> HeaderField? {
        switch self {
        case .full, .notModified: nil
        case .range(let range):
            output.writeField("Content-Range") { output in
                output.write("bytes ")
                output.write(decimal: UInt64(range.lowerBound))
                output.write("-")
                output.write(decimal: UInt64(range.upperBound - 1))
                output.write("/")
                output.write(decimal: UInt64(length))
            }
        case .unsatisfiableRange:
            output.writeField("Content-Range") { output in
                output.write("bytes */")
                output.write(decimal: UInt64(length))
            }
        }
    }
}

extension HeadWriter {
    @inline(__always)
    mutating func writeField(_ name: StaticString, _ value: (inout HeadWriter) -> Void) -> HeaderField {
        let nameSlice = HeadByteRange(offset: end, count: name.utf8CodeUnitCount)
        write(name)
        write(": ")
        let start = end
        value(&self)
        defer { write("\r\n") }
        return HeaderField(name: nameSlice, value: HeadByteRange(from: start, to: end), known: .unknown)
    }
}
