import HTTP
import Model
import Posix

/// Encodes records as spans of the OpenTelemetry protocol, with the attributes of its semantic conventions for HTTP.
/// The field numbers are those of `opentelemetry/proto/trace/v1/trace.proto` and `common/v1/common.proto`.
enum OTLPEncoder {
    private enum SpanKind: UInt64 {
        case server = 2
        case client = 3
    }

    private static let knownMethods = HTTPMethod.allCases.filter { $0 != .other }.map { Array($0.token.utf8) }

    /// Returns an `ExportTraceServiceRequest`.
    ///
    /// - Parameter spans: The output of `writeSpans`.
    static func request(with spans: [UInt8], serviceName: String, origin: SpanExporter.Origin) -> [UInt8] {
        var output = ProtobufWriter()
        output.message(1) { resourceSpans in
            resourceSpans.message(1) { resource in
                resource.attribute("service.name", serviceName, field: 1)
                resource.attribute("service.version", origin.version, field: 1)
                resource.attribute("service.instance.id", origin.node, field: 1)
            }
            resourceSpans.message(2) { scopeSpans in
                scopeSpans.message(1) { $0.write(1, bytes: "gwnode".utf8) }
                scopeSpans.bytes += spans
            }
        }
        return output.bytes
    }

    /// Writes a server span for the request and a client span for each attempt, as elements of `ScopeSpans.spans`.
    static func writeSpans(of record: RequestRecord, clock: WallClock, to output: inout ProtobufWriter) {
        let isKnown = knownMethods.contains { $0.elementsEqual(record.method) }
        let method = isKnown ? record.method : ("_OTHER" as StaticString).buffer
        let name = isKnown ? record.method : ("HTTP" as StaticString).buffer
        // The label of an unnamed route for any host starts with an asterisk, which says nothing.
        let route = record.route.removing(prefix: ("* " as StaticString).buffer) ?? record.route
        let facts = record.facts
        output.message(2) { span in
            span.writeIDs(facts.span.trace, facts.span.id, parent: facts.span.parent)
            span.writeFlags(hasRemoteParent: facts.span.parent != 0)
            span.message(5) { text in
                text.bytes += name
                if !route.isEmpty { text.bytes += " \(String(decoding: route, as: UTF8.self))".utf8 }
            }
            writeKindAndTimes(.server, facts.startedAt, facts.endedAt, clock, to: &span)
            span.attribute("http.request.method", method)
            span.attribute("http.route", route)
            writeServerAttributes(of: record, to: &span)
            if record.isServerFailure {
                span.writeError(record.reason?.description ?? "\(facts.status)", record.explanation ?? "")
            }
        }
        record.forEachAttempt { attempt in
            output.message(2) { span in
                span.writeIDs(facts.span.trace, facts.span.id(ofAttempt: attempt.number), parent: facts.span.id)
                span.writeFlags(hasRemoteParent: false)
                span.write(5, text: name)
                writeKindAndTimes(.client, attempt.startedAt, attempt.endedAt, clock, to: &span)
                span.attribute("http.request.method", method)
                writeClientAttributes(of: attempt, record, to: &span)
            }
        }
    }

    private static func writeKindAndTimes(
        _ kind: SpanKind, _ start: Instant, _ end: Instant, _ clock: WallClock, to span: inout ProtobufWriter
    ) {
        span.write(6, varint: kind.rawValue)
        span.write(7, fixed64: clock.nanosecondsSince1970(at: start))
        span.write(8, fixed64: clock.nanosecondsSince1970(at: end))
    }

    private static func writeServerAttributes(of record: RequestRecord, to span: inout ProtobufWriter) {
        let facts = record.facts
        span.attribute("url.path", CredentialMask.path(String(decoding: record.path, as: UTF8.self)))
        span.attribute("url.scheme", facts.isSecure ? "https" : "http")
        span.attribute("server.address", record.host)
        span.attribute("client.address", String(capacity: 48) { $0.write(facts.client) })
        span.attribute("http.response.status_code", number: UInt64(facts.status))
        if let status = facts.grpcStatus { span.attribute("rpc.grpc.status_code", number: UInt64(status.rawValue)) }
        span.attribute("gwnode.request_id", record.id)
        span.attribute("gwnode.consumer", record.consumer)
        span.attribute("gwnode.cache", facts.cache?.name.buffer ?? .empty)
        span.attribute("gwnode.reason", record.reason?.buffer ?? .empty)
    }

    private static func writeClientAttributes(
        of attempt: AttemptRecord, _ record: RequestRecord, to span: inout ProtobufWriter
    ) {
        if let address = attempt.backend.socketAddress {
            span.attribute("server.address", String(capacity: 48) { $0.write(address.ip) })
            span.attribute("server.port", number: UInt64(address.port))
        } else {
            span.attribute("server.address", attempt.backend.description)
        }
        if attempt.status != 0 { span.attribute("http.response.status_code", number: UInt64(attempt.status)) }
        if attempt.number > 1 { span.attribute("http.request.resend_count", number: UInt64(attempt.number - 1)) }
        span.attribute("gwnode.upstream", record.upstream)
        if attempt.hasFailed {
            span.writeError(attempt.result, String(decoding: record.detail(of: attempt), as: UTF8.self))
        } else if attempt.number == record.facts.finalAttempt?.number, record.facts.failure == .responseCutShort {
            span.writeError(record.reason?.description ?? "", record.explanation ?? "")
        } else if attempt.status >= 400 {
            span.writeError("\(attempt.status)", "")
        }
    }
}

extension ProtobufWriter {
    fileprivate mutating func writeIDs(_ trace: TraceID, _ span: UInt64, parent: UInt64) {
        withUnsafeBytes(of: (trace.high.bigEndian, trace.low.bigEndian)) { write(1, bytes: $0) }
        withUnsafeBytes(of: span.bigEndian) { write(2, bytes: $0) }
        if parent != 0 { withUnsafeBytes(of: parent.bigEndian) { write(4, bytes: $0) } }
    }

    /// Writes the `SpanFlags`: the span is sampled, and it is known whether its parent is in another process.
    fileprivate mutating func writeFlags(hasRemoteParent: Bool) { write(16, fixed32: hasRemoteParent ? 0x301 : 0x101) }

    fileprivate mutating func writeError(_ type: String, _ description: String) {
        attribute("error.type", type)
        message(15) { status in
            if !description.isEmpty { status.write(2, bytes: description.utf8) }
            status.write(3, varint: 2)
        }
    }

    /// Writes an attribute unless its value is empty.
    fileprivate mutating func attribute(_ key: StaticString, _ value: UnsafeRawBufferPointer) {
        if !value.isEmpty { attribute(key, field: 9) { $0.write(1, text: value) } }
    }

    fileprivate mutating func attribute(_ key: StaticString, _ value: String, field: UInt8 = 9) {
        attribute(key, field: field) { $0.write(1, bytes: value.utf8) }
    }

    fileprivate mutating func attribute(_ key: StaticString, number: UInt64) {
        attribute(key, field: 9) { $0.write(3, varint: number) }
    }

    private mutating func attribute(_ key: StaticString, field: UInt8, value: (inout ProtobufWriter) -> Void) {
        message(field) { pair in
            pair.write(1, bytes: key.buffer)
            pair.message(2, value)
        }
    }
}
