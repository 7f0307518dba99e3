import HTTP

/// A change that the original makes to a request header, compared with what the gateway sends anyway.
struct RequestHeaderChange {
    enum Translation {
        case needless
        /// The gateway passes on what an earlier proxy has sent only if it trusts that proxy.
        case keepsChain
        case replacesChain
        /// The gateway sends the request's host by itself, unless a trusted proxy passes on another.
        case statesHost(String)
        /// The gateway sends its listener's scheme by itself, unless a trusted proxy passes on another.
        case statesScheme
        case keepsRequestID
        /// The gateway's own value is right, and replaces that of an earlier line.
        case restore
        case edit(HeaderChanges.Change, String)
        case rewriteHost(String)
        case unknownValue
        case differs(String)
        case unsupported(String)
    }

    let change: HeaderChanges.Change
    let name: String
    /// A template, or nil if the original's value has no equivalent.
    let value: String?
    /// The words of HAProxy's condition, including `if` or `unless`.
    let condition: [String]

    private static let ownValue = Translation.differs(
        "backends get the gateway's own value of this header; see docs/traffic/proxy-headers.md")

    var translation: Translation {
        if name.lowercased() == "x-request-id" { return requestID }
        switch field {
        case .host: return host
        case .forwardedFor, .realIP: return clientAddress
        case .forwardedProto where statesActualScheme: return .restore
        case .forwardedProto: return value == "{scheme}" ? .statesScheme : forwardingHeader
        case .forwardedHost:
            guard let value, isClientsHost else { return forwardingHeader }
            return .statesHost(value)
        case .forwarded: return forwardingHeader
        case .proxyAsserted where isCopy && ProxyAssertedField.needsKeep(name):
            return .differs(
                "backends get this header only from `clients.trustedProxies`, and only if `requestHeaders.keep` names it"
            )
        case .proxyAsserted: return isCopy ? .keepsChain : ordinaryHeader
        case .unknown, .dropped: return isCopy ? .needless : ordinaryHeader
        case .upgrade where change == .remove:
            return .differs("the gateway lets clients open WebSockets if the backend accepts them")
        case .upgrade where value?.contains("{") == false:
            return .differs("backends get Upgrade only if the client sends it, so a proxy in front must pass it on")
        case .upgrade, .connection, .keepAlive, .proxyConnection, .http2Settings, .te, .trailer, .contentLength,
            .transferEncoding:
            return .needless
        case .expect, .date, .maxForwards, .traceparent, .tracestate:
            return isCopy ? .needless : .differs("routes cannot change this header, so backends get the client's")
        case .clientCertificateSubject: return Self.ownValue
        case .lookalike where change == .remove: return .needless
        case .lookalike:
            return .differs("backends do not get this spelling of the header; let them read the one with hyphens")
        }
    }

    private var field: KnownField { KnownField(named: name) }
    private var isCopy: Bool { value?.lowercased() == "{header}[\(name.lowercased())]" }
    private var isClientsHost: Bool { value == "{host}" || value?.lowercased() == "{header}[host]" }

    private var statesActualScheme: Bool {
        switch condition.joined() {
        case "if{ssl_fc}": value == "https"
        case "if!{ssl_fc}", "unless{ssl_fc}": value == "http"
        default: false
        }
    }

    private var host: Translation {
        if isClientsHost { return .needless }
        if let value, change != .remove, !value.contains("{") { return .rewriteHost(value) }
        guard let value, value.hasPrefix("{host}:") else {
            return .unsupported("Host can only be the client's or a fixed one; see `rewrite.host`")
        }
        return .differs("backends get Host as the client sent it, so it has a port only if the client's URL has one")
    }

    private var clientAddress: Translation {
        guard let value, !value.contains("{header}") else { return .keepsChain }
        guard value == "{client}" else { return Self.ownValue }
        if field == .realIP { return .needless }
        return change == .add ? .keepsChain : .replacesChain
    }

    private var forwardingHeader: Translation {
        if isCopy { return .keepsChain }
        if change == .remove { return Self.ownValue }
        if let value { return .edit(.set, value) }
        return .differs(
            "the value has no placeholder, so backends get the gateway's own X-Forwarded headers; behind another "
                + "proxy, set `clients.trustedProxies`")
    }

    private var requestID: Translation {
        if isCopy { return .keepsRequestID }
        return value == "{requestId}" ? .needless : Self.ownValue
    }

    private var ordinaryHeader: Translation {
        if let value { return .edit(change, value) }
        guard name.lowercased().isOne(of: "authorization cookie content-type") else { return .unknownValue }
        return .unsupported(Unsupported.placeholder.description)
    }
}

extension KnownField {
    init(named name: String) {
        let bytes = Array(name.utf8)
        if 1...128 ~= bytes.count, !name.hasSuffix("*") {
            self = KnownField.classifyToken(bytes.span.bytes, HeadByteRange(offset: 0, count: bytes.count))
        } else {
            self = .unknown
        }
    }
}
