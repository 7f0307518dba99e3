public struct ResponseHeadWriteOptions: @unchecked Sendable {
    public var framing: BodyFraming
    public var announcesClose: Bool
    /// The HTTP version of the request. HTTP/1.0 clients need an explicit `Connection: keep-alive`.
    public var clientVersion: HTTPVersion
    /// The date to add to a response that has no Date field (RFC 9110 section 6.6.1).
    public var date: HTTPDate
    /// Header lines that the gateway adds to final responses, but not to interim (1xx) ones.
    public var edits: AddedHeaderLines
    public var addsVia = true

    public init(
        framing: BodyFraming, announcesClose: Bool, clientVersion: HTTPVersion, date: HTTPDate,
        edits: AddedHeaderLines = AddedHeaderLines()
    ) {
        self.framing = framing
        self.announcesClose = announcesClose
        self.clientVersion = clientVersion
        self.date = date
        self.edits = edits
    }
}

/// Writes the response head that is sent to the client. Hop-by-hop fields and fields named in Connection are removed
/// before the gateway's own fields are added, and framing fields are regenerated.
public enum ResponseHeadWriter {
    /// Writes the head and returns its length, or nil if it does not fit in `buffer`. `source` is the message that was
    /// parsed into `head` and `fields`, and must not overlap `buffer`.
    public static func write(
        _ head: ResponseHead, of source: UnsafeRawBufferPointer, fields: borrowing HeaderFieldTable,
        settings: ResponseHeadWriteOptions,
        into buffer: UnsafeMutableRawBufferPointer
    ) -> Int? {
        var output = HeadWriter(buffer)
        writeStatusLine(head, source, &output)
        if head.isRepaired {
            for index in 0..<head.fieldCount where forwards(fields[index], head, source, fields, settings) {
                writeSanitized(fields[index], source, &output)
            }
        } else {
            HeaderFieldCopier.write(source, fields, count: head.fieldCount, headEnd: head.byteCount, to: &output) {
                forwards($0, head, source, fields, settings)
            }
        }
        if !head.hasDate, !head.traits.isInterim {
            output.write("Date: ")
            output.write(settings.date)
            output.write("\r\n")
        }
        if !head.traits.isInterim { settings.edits.write(to: &output) }
        if settings.addsVia { output.write(HopFieldWriter.via(head.traits.version)) }
        writeConnection(head, source, fields, settings, &output)
        writeFraming(head, settings, &output)
        output.write("\r\n")
        return output.count
    }

    @inline(__always)
    private static func forwards(
        _ field: HeaderField, _ head: ResponseHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable,
        _ settings: ResponseHeadWriteOptions
    ) -> Bool {
        switch field.known {
        case .unknown, .date, .host, .expect, .http2Settings, .forwardedFor, .forwardedProto, .forwardedHost,
            .forwarded, .maxForwards, .traceparent, .tracestate, .clientCertificateSubject, .realIP, .proxyAsserted,
            .lookalike:
            !head.connectionNamesFields
                || !HeaderFieldCopier.isNamedInConnection(field.name, source, fields, count: head.fieldCount)
        case .trailer: settings.framing == .chunked && TrailerSection.mayAnnounce(field.value, of: source)
        case .connection, .contentLength, .transferEncoding, .te, .upgrade, .keepAlive, .proxyConnection, .dropped:
            false
        }
    }

    /// Writes a field of a malformed response that was parsed leniently, replacing line folding and control characters
    /// in its value with spaces (RFC 9112 section 5.2, RFC 9110 section 5.5).
    private static func writeSanitized(
        _ field: HeaderField, _ source: UnsafeRawBufferPointer, _ output: inout HeadWriter
    ) {
        output.write(field.name, of: source)
        output.write(": ")
        for byte in source[field.value.range] {
            output.write(byte < 0x20 && byte != .horizontalTab || byte == 0x7f ? .space : byte)
        }
        output.write("\r\n")
    }

    @inline(__always)
    private static func writeStatusLine(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ output: inout HeadWriter
    ) {
        output.write("HTTP/1.1 ")
        output.write(decimal: UInt64(head.traits.status))
        output.write(.space)
        output.write(head.reason, of: source)
        output.write("\r\n")
    }

    /// Writes the Connection field. The Upgrade field is forwarded only in 101 and 426 responses (RFC 9110 section
    /// 7.8).
    @inline(__always)
    private static func writeConnection(
        _ head: ResponseHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ settings: ResponseHeadWriteOptions,
        _ output: inout HeadWriter
    ) {
        let upgrades = head.traits.status == 101 || head.traits.status == 426
        if upgrades { HopFieldWriter.writeUpgrade(source, fields, count: head.fieldCount, to: &output) }
        if head.traits.isInterim, !upgrades { return }
        switch (upgrades, settings.announcesClose, settings.clientVersion) {
        case (true, true, _): output.write("Connection: upgrade, close\r\n")
        case (true, false, _): output.write("Connection: upgrade\r\n")
        case (false, true, _): output.write("Connection: close\r\n")
        case (false, false, .http10): output.write("Connection: keep-alive\r\n")
        case (false, false, .http11), (false, false, .http2): break
        }
    }

    /// Writes the framing field. A response without a body (HEAD, 304) may still carry Content-Length, but a 1xx or 204
    /// response must not (RFC 9110 section 8.6).
    @inline(__always)
    private static func writeFraming(
        _ head: ResponseHead, _ settings: ResponseHeadWriteOptions, _ output: inout HeadWriter
    ) {
        guard settings.framing == .none else { return HopFieldWriter.writeFraming(settings.framing, to: &output) }
        guard let length = head.contentLength, !head.traits.isInterim, head.traits.status != 204 else { return }
        HopFieldWriter.writeContentLength(length, to: &output)
    }
}
