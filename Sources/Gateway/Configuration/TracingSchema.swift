import HTTP
import Posix

extension Schema where Value == TracingPolicy {
    static let tracing = object(
        .optional(
            "requestId", .choice, default: TracingPolicy.RequestIDMode.create,
            "Request ID handling. \"create\": generate an ID unless a trusted proxy sent one. "
                + "\"keep\": accept IDs from all clients. \"off\": leave the header unchanged."),
        .optional(
            "requestIdField", .requestIDField, default: TracingPolicy.standard.requestIDField,
            "Header that carries the request ID."),
        .optional(
            "traceparent", .choice, default: TracingPolicy.TraceparentMode.pass,
            "W3C Trace Context. \"pass\": forward valid headers. \"create\": also start a trace if there is none. "
                + "\"restart\": start a new trace unless the request comes from a trusted proxy."),
        .optional(
            "sampledPercent", .integer(0...100), default: TracingPolicy.standard.sampledPercent,
            "Percentage of new traces marked as sampled."),
        .optional(
            "via", .boolean, default: false,
            "Add a Via header to requests. Many servers do not compress responses to requests "
                + "with a Via header."
        ).since(.second),
        make: TracingPolicy.init)
}

extension Schema where Value == String {
    fileprivate static var requestIDField: Schema {
        let expected = "a header name of 1 to 64 letters, digits and hyphens, such as \"X-Request-Id\""
        return text(expected) { text throws(SchemaValueError) in
            let bytes = Array(text.utf8)
            guard 1...64 ~= bytes.count, bytes.allSatisfy({ $0.isASCIILetterOrDigit || $0 == UInt8(ascii: "-") }) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a header name", hint: "use \(expected)")
            }
            let known = KnownField.classifyPlain(bytes.span.bytes, HeadByteRange(offset: 0, count: bytes.count))
            guard known == .unknown || known == .realIP || known == .proxyAsserted else {
                throw SchemaValueError(
                    message: "\(quoted(text)) is reserved for another purpose",
                    hint: "use a name such as \"X-Request-Id\"")
            }
            return text
        }
    }
}
