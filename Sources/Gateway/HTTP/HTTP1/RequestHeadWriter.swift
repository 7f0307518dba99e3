import Posix

/// The facts about the client's connection that go into the forwarding fields of a proxied request.
public struct ForwardingContext: @unchecked Sendable {
    public enum Scheme: Sendable {
        case http, https
    }

    /// The address of the original client. It equals `peer` unless the peer is a trusted proxy.
    public var client: IPAddress
    /// The remote address of the connection on which the request arrived.
    public var peer: IPAddress
    public var scheme: Scheme
    /// The backend's address, which is used as the Host of HTTP/1.0 requests that have none. It is nil for a Unix
    /// socket.
    public var backend: SocketAddress?
    /// The header (X-Forwarded-For or Forwarded) whose list of earlier hops is trusted and preserved, or nil if the
    /// request did not come from a trusted proxy.
    public var trustedField: ClientAddressField?
    /// The bytes must stay valid while the context is in use.
    public var identity: ClientIdentity
    /// True if another cluster node is fetching the response through this node's cache. That node has already written
    /// X-Forwarded-For and the related fields.
    public var isFromCachePeer = false
    /// The networks of trusted proxies, set only if the peer is one. They determine which element of the Forwarded
    /// field holds the client's scheme.
    public var trustedProxies = UnsafeBufferPointer<IPNetwork>(start: nil, count: 0)

    public init(
        client: IPAddress, peer: IPAddress? = nil, scheme: Scheme, backend: SocketAddress?,
        trustedField: ClientAddressField? = nil, identity: ClientIdentity = .none
    ) {
        self.client = client
        self.peer = peer ?? client
        self.scheme = scheme
        self.backend = backend
        self.trustedField = trustedField
        self.identity = identity
    }
}

/// Writes the request head that is sent to a backend.
///
/// Hop-by-hop fields and fields named in Connection are removed before the gateway's own fields are added. So a client
/// cannot strip or forge the gateway's fields, or spoof them with a name that backends treat as equal. Framing fields
/// are regenerated from the parsed framing, and `ForwardingFieldsWriter` writes the fields that describe the client.
public enum RequestHeadWriter {
    /// Writes the head and returns its length, or nil if it does not fit in `buffer`. `source` is the message that was
    /// parsed into `head` and `fields`, and must not overlap `buffer`.
    public static func write(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, fields: borrowing HeaderFieldTable,
        context: ForwardingContext, trace: RequestTraceContext = .none, edits: RequestHeadEdits = RequestHeadEdits(),
        into buffer: UnsafeMutableRawBufferPointer
    ) -> Int? {
        var output = HeadWriter(buffer)
        writeRequestLine(head, source, edits, &output)
        writeHost(head, source, context, edits, &output)
        HeaderFieldCopier.write(source, fields, count: head.fieldCount, headEnd: head.byteCount, to: &output) { field in
            forwards(field, of: head, source, fields, context, trace) {
                edits.keptFields.contains { source.equalsIgnoringCase(field.name, $0) }
            }
        }
        ForwardingFieldsWriter.write(head, of: source, fields, context, except: edits.replacedFields, to: &output)
        writeTraceAndSubject(trace, context, to: &output)
        edits.lines.write(to: &output)
        if trace.addsVia { output.write(HopFieldWriter.via(head.traits.version)) }
        writeHopFields(head, source, fields, &output)
        return output.count
    }

    /// Writes the generated request ID and trace context, and the subject of the client's certificate.
    @inline(__always)
    public static func writeTraceAndSubject(
        _ trace: RequestTraceContext, _ context: ForwardingContext, to output: inout HeadWriter
    ) {
        trace.write(to: &output)
        if context.identity.isEmpty { return }
        let subject = context.identity.subject
        if subject.isEmpty { return }
        output.write("X-Client-Certificate-Subject: ")
        output.write(subject)
        output.write("\r\n")
    }

    /// Returns whether a field of the client's request is copied to the backend unchanged.
    ///
    /// - Parameter isKept: Returns whether the route's `requestHeaders.keep` names the field.
    @inline(__always)
    public static func forwards(
        _ field: HeaderField, of head: RequestHead, _ source: UnsafeRawBufferPointer,
        _ fields: borrowing HeaderFieldTable,
        _ context: ForwardingContext, _ trace: RequestTraceContext, isKept: () -> Bool
    ) -> Bool {
        switch field.known {
        case .host: return !head.replacesHost
        case .expect: return head.traits.expectsContinue && !head.traits.framing.isEmpty
        case .trailer:
            return head.traits.framing == .chunked && TrailerSection.mayAnnounce(field.value, of: source)
        case .connection, .contentLength, .transferEncoding, .te, .upgrade, .http2Settings,
            .keepAlive, .proxyConnection, .forwardedFor, .forwardedProto, .forwardedHost, .forwarded,
            .clientCertificateSubject, .realIP, .lookalike, .dropped:
            return false
        case .unknown: if trace.replaces(field, of: source) { return false }
        case .date: break
        case .traceparent, .tracestate: if !trace.forwards(field.known) { return false }
        case .maxForwards: if head.maxForwards != nil { return false }
        case .proxyAsserted:
            let isTrusted = context.trustedField == .xForwardedFor || trace.preserves(field)
            if !isTrusted || trace.replaces(field, of: source) { return false }
            if ProxyAssertedField.needsKeep(field.name, of: source), !trace.preserves(field), !isKept() { return false }
        }
        return !head.connectionNamesFields
            || !HeaderFieldCopier.isNamedInConnection(field.name, source, fields, count: head.fieldCount)
    }

    @inline(__always)
    private static func writeRequestLine(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ edits: RequestHeadEdits, _ output: inout HeadWriter
    ) {
        output.write(head.methodName, of: source)
        output.write(.space)
        if head.isAsterisk {
            output.write(UInt8(ascii: "*"))
        } else if let suffix = edits.pathSuffix {
            output.write(edits.pathPrefix)
            output.write(suffix, of: source)
        } else {
            output.write(head.path, of: source)
        }
        if head.hasQuery, edits.query?.isEmpty != true {
            output.write(edits.pathHasQuery ? UInt8(ascii: "&") : .questionMark)
            output.write(edits.query ?? UnsafeRawBufferPointer(rebasing: source[head.query.range]))
        }
        output.write(" HTTP/1.1\r\n")
    }

    /// Writes a new Host field, unless the client's Host field is forwarded unchanged.
    @inline(__always)
    private static func writeHost(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ context: ForwardingContext, _ edits: RequestHeadEdits,
        _ output: inout HeadWriter
    ) {
        guard head.replacesHost || head.authority.isEmpty || !edits.host.isEmpty else { return }
        output.write("Host: ")
        if !edits.host.isEmpty {
            output.write(edits.host)
        } else if head.authority.isEmpty {
            output.write(hostOf: context.backend)
        } else {
            output.write(head.authority, of: source)
        }
        output.write("\r\n")
    }

    /// Writes Max-Forwards, the hop-by-hop and framing fields, and the empty line that ends the head. The backend
    /// connection is persistent by default.
    private static func writeHopFields(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable,
        _ output: inout HeadWriter
    ) {
        if let hops = head.maxForwards {
            output.write("Max-Forwards: ")
            output.write(decimal: UInt64(max(hops, 1) - 1))
            output.write("\r\n")
        }
        switch (head.traits.wantsUpgrade, head.acceptsTrailers) {
        case (true, true): output.write("Connection: upgrade, TE\r\n")
        case (true, false): output.write("Connection: upgrade\r\n")
        case (false, true): output.write("Connection: TE\r\n")
        case (false, false): break
        }
        if head.traits.wantsUpgrade { HopFieldWriter.writeUpgrade(source, fields, count: head.fieldCount, to: &output) }
        // Some backends send trailers only if the request has `TE: trailers`.
        if head.acceptsTrailers { output.write("TE: trailers\r\n") }
        HopFieldWriter.writeFraming(head.traits.framing, to: &output)
        output.write("\r\n")
    }
}
