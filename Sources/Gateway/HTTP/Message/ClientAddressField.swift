/// The field in which trusted proxies report the client's address. The raw value is its name in configuration files.
///
/// Only one field can be trusted, because a proxy that maintains one may pass the other through unchanged from the
/// client.
public enum ClientAddressField: String, Hashable, Sendable, CaseIterable {
    /// X-Forwarded-For, together with X-Forwarded-Proto and X-Forwarded-Host.
    case xForwardedFor = "x-forwarded-for"
    /// The Forwarded field of RFC 7239.
    case forwarded = "forwarded"
}
