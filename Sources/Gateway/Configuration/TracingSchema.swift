import HTTP
import Model
import Posix

/// The keys of `tracing`.
struct TracingSection: Sendable {
    var policy = TracingPolicy.standard
    var export: TraceExportSettings?
    /// Whether a key that concerns the export is set although there is no collector.
    fileprivate var lacksCollector = false
}

extension Schema where Value == TracingSection {
    static let tracing = object(of: policy, export) { policy, section in
        TracingSection(policy: policy, export: section.export, lacksCollector: section.lacksCollector)
    }.rule(
        { !$0.lacksCollector }, message: "otlpHeaders, authority and serviceName have no effect without otlp",
        hint: "add otlp with the collector's URL, or remove them")

    private static let policy: SchemaFieldGroup<TracingPolicy> = SchemaFieldGroup(
        .optional(
            "requestId", .choice, default: TracingPolicy.RequestIDMode.create, parts: .refused,
            "Request ID handling. \"create\": generate an ID unless a trusted proxy sent one. "
                + "\"keep\": accept IDs from all clients. \"off\": leave the header unchanged."),
        .optional(
            "requestIdField", .requestIDField, default: TracingPolicy.standard.requestIDField, parts: .refused,
            "Header that carries the request ID."),
        .optional(
            "traceparent", .choice, default: TracingPolicy.TraceparentMode.pass, parts: .refused,
            "W3C Trace Context. \"pass\": forward valid headers. \"create\": also start a trace if there is none. "
                + "\"restart\": start a new trace unless the request comes from a trusted proxy."),
        .optional(
            "sampledPercent", .percentage, default: TracingPolicy.standard.sampledPercent, parts: .refused,
            "Percentage of new traces marked as sampled. With otlp, the percentage of requests that get spans."),
        .optional(
            "via", .boolean, default: false, parts: .refused,
            "Add a Via header to requests. Many servers do not compress responses to requests "
                + "with a Via header."
        ),
        requestIDInResponses, make: TracingPolicy.init)

    private static var requestIDInResponses: SchemaField<Bool> {
        .optional(
            "requestIdInResponses", .boolean, default: true, parts: .refused,
            "Add the request ID to every response. If false, only the gateway's own errors carry it."
        )
    }

    private static let export: SchemaFieldGroup<TracingSection> = SchemaFieldGroup(
        otlp, headers, serviceName, authority
    ) {
        url, headers, name, authority in
        TracingSection(
            export: url.map { TraceExportSettings(url: $0, headers: headers, serviceName: name, authority: authority) },
            lacksCollector: url == nil
                && (!headers.isEmpty || authority != nil || name != TraceExportSettings.defaultServiceName))
    }

    private static var otlp: SchemaField<String?> {
        .optional(
            "otlp", Schema<String>.collectorURL, parts: .refused,
            "Collector that gets spans by OTLP over HTTP. The default path is /v1/traces. Requests without a trace "
                + "then start one."
        ).example("\"http://10.0.0.50:4318\"")
    }

    private static var headers: SchemaField<[TraceExportSettings.Header]> {
        let generated = ["host", "connection", "content-length", "content-type", "transfer-encoding", "user-agent"]
        let value = Schema<SecretText>.secretText("a header value", bytes: 1...4096).rule(
            { $0.value?.utf8.allSatisfy { 0x20...0x7e ~= $0 } ?? true }, message: "not a header value",
            hint: "use printable ASCII characters")
        let entries = Schema<[SchemaDictionaryEntry<SecretText>]>.entries(of: value, maximumCount: 16) {
            name throws(SchemaValueError) in try checkHeaderName(name) { !generated.contains($0.lowercased()) }
        }
        let headers = entries.map(write: { _ in "{}" }) {
            $0.map { TraceExportSettings.Header(name: $0.key, value: $0.value) }
        }
        return .optional(
            "otlpHeaders", headers, default: [], parts: .refused, "Headers for the collector. Values can use secrets."
        ).example("{ \"X-Scope-OrgID\": \"shop\" }")
    }

    private static var authority: SchemaField<String?> {
        .optional(
            "authority", Schema<String>.absolutePath, parts: .refused,
            "PEM file with the CA certificates that verify the collector, on every node. Default: the system's."
        ).example("\"/etc/gwnode/collector-ca.pem\"")
    }

    private static var serviceName: SchemaField<String> {
        .optional(
            "serviceName", .name, default: TraceExportSettings.defaultServiceName, parts: .refused,
            "The service.name of the gateway's spans."
        )
    }
}

extension Schema where Value == Double {
    fileprivate static var percentage: Schema {
        let expected = "a number from 0 to 100"
        return Schema(.scalar(expected, .number(0...100)), write: { $0.rounded() == $0 ? "\(Int($0))" : "\($0)" }) {
            node, reader in
            guard case .number(let number) = node.content else {
                reader.reject(node, "found \(node.kind)", "use \(expected)")
                return nil
            }
            guard 0...100 ~= number.value else {
                reader.report(at: node.offset, "\(quoted(number.literal)) is out of range", "use \(expected)")
                return nil
            }
            return number.value
        }
    }
}

extension Schema where Value == String {
    fileprivate static var collectorURL: Schema {
        let expected = "a URL such as \"http://10.0.0.50:4318\""
        return text(expected) { text throws(SchemaValueError) in
            guard text.utf8.count <= 2048, let url = HTTPURL(text) else {
                throw SchemaValueError(message: "not an http or https URL without a password", hint: "use \(expected)")
            }
            return url.target == "/" ? "\(url)v1/traces" : "\(url)"
        }.warning(
            unless: { HTTPURL($0)?.hostPort.port != 4317 }, message: "port 4317 is usually OTLP over gRPC",
            hint: "use the collector's port for OTLP over HTTP, usually 4318")
    }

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
