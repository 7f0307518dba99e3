/// The fields that the gateway acts on. They are classified during parsing, so that later steps need not search by
/// name.
public enum KnownField: UInt8, Sendable {
    case unknown
    case host, connection, contentLength, transferEncoding, te, trailer, upgrade, http2Settings
    case expect, keepAlive, proxyConnection, date
    case forwardedFor, forwardedProto, forwardedHost, forwarded, maxForwards
    case traceparent, tracestate
    case clientCertificateSubject, realIP
    /// A field that backends trust although only a proxy can know its value, such as X-Forwarded-Port. See
    /// `ProxyAssertedField`.
    case proxyAsserted
    /// A name such as X_Forwarded_For, which backends may treat as equal to one of the known fields.
    case lookalike
    /// A route policy has removed or replaced this header field, so it is not forwarded.
    case dropped
}
