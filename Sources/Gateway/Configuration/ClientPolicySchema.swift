import HTTP
import Model
import Posix

extension Schema where Value == ClientPolicy {
    static let clientPolicy = object(
        .optional(
            "limits", .clientLimits, default: .standard, parts: .refused, "Size and connection limits for clients."),
        .optional("timeouts", .clientTimeouts, default: .standard, parts: .refused, "Timeouts for clients."),
        Schema<TrustedProxies>.networksField, Schema<TrustedProxies>.headerField,
        .optional(
            "halfClose", .choice, default: ClientHalfClosePolicy.abort, parts: .refused,
            "What to do if a client half-closes its connection before the response. \"abort\": cancel the request. "
                + "\"allow\": complete the request and send the response."
        ),
        make: { limits, timeouts, networks, header, halfClose in
            ClientPolicy(
                limits: limits, timeouts: timeouts,
                proxies: TrustedProxies(networks, field: header.field, addressHeader: header.addressHeader),
                halfClose: halfClose)
        })
}

extension Schema where Value == ClientLimits {
    fileprivate static let clientLimits = object(
        .optional(
            "headBytes", .size(1024...HeadLimits.maximumBytes),
            default: HeadLimits.standard.bytes, parts: .refused,
            "Maximum size of the request line and headers. Larger requests get 431. Values above 32768 cost extra memory."
        ),
        .optional(
            "requestLineBytes", .size(256...HeadLimits.standardBytes), default: HeadLimits.standard.requestLineBytes,
            parts: .refused,
            "Maximum size of the request line, and so of the URL. Longer ones get 414. RFC 9112 advises at least 8000."
        ),
        .optional(
            "fields", .integer(16...HeadLimits.maximumFields),
            default: HeadLimits.standard.fields, parts: .refused,
            "Maximum number of request headers. Requests with more get 431."),
        .optional(
            "bodyBytes", .bodyLimit, default: Int(ClientLimits.standard.bodyBytes), parts: .refused,
            "Maximum size of a request body. Larger requests get 413. Bodies are streamed by default."),
        .optional(
            "connectionsPerAddress", .integer(1...1_000_000), parts: .refused,
            "Maximum open connections per node from one client address (IPv6: from one /64). Default: no limit."),
        .optional(
            "responseHeadBytes", .size(HeadLimits.standardBytes...HeadLimits.maximumBytes),
            default: HeadLimits.standardBytes, parts: .refused,
            "Maximum size of a response's headers, and of its HTTP/2 trailers. If a backend exceeds it, the client gets 502."
        ),
        .optional(
            "responseFields", .integer(HeadLimits.standardFields...HeadLimits.maximumFields),
            default: HeadLimits.standardFields, parts: .refused,
            "Maximum number of response headers. If a backend exceeds it, the client gets 502."
        ),
        streamsPerConnection, streamWindowBytes,
        make: {
            bytes, requestLineBytes, fields, bodyBytes, connections, responseBytes, responseFields, streams, window in
            ClientLimits(
                head: HeadLimits(bytes: bytes, requestLineBytes: requestLineBytes, fields: fields),
                responseHead: HeadLimits(bytes: responseBytes, fields: responseFields),
                bodyBytes: UInt64(bodyBytes), connectionsPerAddress: connections,
                http2: HTTP2Limits(streamsPerConnection: streams, streamWindowBytes: window))
        }
    ).rule(
        at: "requestLineBytes", { $0.head.requestLineBytes <= $0.head.bytes },
        message: "larger than the limit for the whole head", hint: "use at most headBytes")

    private static var streamsPerConnection: SchemaField<Int> {
        .optional(
            "streamsPerConnection", .integer(1...HTTP2Limits.maxStreamsPerConnection),
            default: HTTP2Limits.standard.streamsPerConnection, parts: .refused,
            "Maximum concurrent requests, gRPC calls and WebSockets on one HTTP/2 connection."
        )
    }

    private static var streamWindowBytes: SchemaField<Int> {
        .optional(
            "streamWindowBytes", .size((64 << 10)...HTTP2Limits.maxStreamWindowBytes),
            default: HTTP2Limits.standard.streamWindowBytes, parts: .refused,
            "Size to which the flow-control window of an upload over HTTP/2 grows."
        )
    }
}

extension Schema where Value == ClientTimeouts {
    fileprivate static let clientTimeouts = object(
        timeoutField(
            "head", default: Value.standard.requestHead,
            "Timeout for receiving the request headers, including the TLS handshake."),
        timeoutField(
            "body", default: Value.standard.requestBody,
            "Period over which minimumBytesPerSecond is measured for request bodies."),
        timeoutField(
            "keepAlive", default: Value.standard.keepAlive,
            "How long an idle client connection stays open. Behind a load balancer, set it above that idle timeout."),
        timeoutField(
            "write", default: Value.standard.write,
            "Period over which minimumBytesPerSecond is measured for responses."),
        tunnelTimeout,
        .optional(
            "minimumBytesPerSecond", .integer(0...1_000_000), default: Int(Value.standard.minimumRate), parts: .refused,
            "Minimum transfer rate for request and response bodies. Only time spent waiting for the client counts."),
        make: { head, body, keepAlive, write, tunnel, rate in
            ClientTimeouts(
                requestHead: head, requestBody: body, keepAlive: keepAlive, write: write, tunnel: tunnel,
                minimumRate: UInt64(rate))
        })

    private static var tunnelTimeout: SchemaField<Nanoseconds> {
        .optional(
            "tunnel", .longTimeout(from: .milliseconds(100)),
            default: Value.standard.tunnel, parts: .refused,
            "Idle timeout for WebSockets and other upgraded connections.")
    }

    private static func timeoutField(
        _ key: String, default defaultValue: Nanoseconds, _ documentation: String
    ) -> SchemaField<Nanoseconds> {
        .optional(
            key, .longTimeout(from: .milliseconds(100)),
            default: defaultValue, parts: .refused, documentation)
    }
}

extension Schema where Value == IPNetwork {
    static var proxyNetwork: Schema { network.distinct() }

    /// The schema of a network in CIDR notation, or of a single address. A prefix length of 0 is rejected, because it
    /// would trust everyone.
    static var network: Schema {
        let expected = "a network such as \"10.0.0.0/8\" or \"2001:db8::/32\", or one address"
        return text(expected) { text throws(SchemaValueError) in
            let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            guard let address = IPAddress(parts[0]) else {
                throw SchemaValueError(message: "\(quoted(text)) is not a network", hint: "use \(expected)")
            }
            let maxLength = address.isIPv4 ? 32 : 128
            guard let length = parts.count == 1 ? maxLength : prefixLength(parts[1]), 1...maxLength ~= length else {
                throw SchemaValueError(
                    message: "\(quoted(text)) has no prefix length from 1 to \(maxLength)", hint: "use \(expected)")
            }
            if let network = IPNetwork(address, prefixLength: length) { return network }
            throw SchemaValueError(
                message: "\(quoted(text)) has bits set after its prefix",
                hint: "use \"\(address.masked(length))/\(length)\"")
        }
    }

    private static func prefixLength(_ text: String) -> Int? {
        text.utf8.count <= 3 && text.utf8.allSatisfy { 0x30...0x39 ~= $0 } ? Int(text) : nil
    }
}

extension IPAddress {
    /// Returns the address with all bits after the first `length` bits cleared.
    fileprivate func masked(_ length: Int) -> IPAddress {
        let bits = isIPv4 ? length + 96 : length
        return IPAddress(
            high: bits >= 64 ? high : high & ~(UInt64.max >> UInt64(bits)),
            low: bits <= 64 ? 0 : low & ~(UInt64.max >> UInt64(bits - 64)))
    }
}
