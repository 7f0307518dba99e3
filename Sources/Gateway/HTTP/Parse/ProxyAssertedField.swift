/// A field in which a proxy tells a backend what the backend cannot see: the client's original port, scheme, path or
/// identity.
///
/// The list contains the fields that servers, frameworks and their middleware trust by default, not the fields that
/// proxies send. It includes everything that starts with `X-Forwarded-`, because such fields also carry user names and
/// certificates.
public enum ProxyAssertedField {
    /// The field reports the scheme, host, port or path that the client originally requested.
    case url
    /// The field names a machine on the request's path, as X-Forwarded-For does.
    case hop
    /// The field may identify the client. Unrecognized `X-Forwarded-*` fields fall into this category.
    case identity

    /// Categorizes a header that proxies set, such as X-Forwarded-Port, by what it reports: the URL, a hop or the
    /// client's identity. `matches` must be true for `name`.
    public init(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) {
        if Self.urlNames.contains(where: { source.equalsIgnoringCase(name, $0) }) {
            self = .url
        } else {
            self = Self.hopNames.contains { source.equalsIgnoringCase(name, $0) } ? .hop : .identity
        }
    }

    /// Whether backends get such a field only from a trusted proxy, and never from the gateway itself.
    public static func needsTrustedProxy(_ name: String) -> Bool {
        name.lowercased() != ForwardingFieldsWriter.portField.description
    }

    private static let urlNames: [StaticString] = [
        "x-forwarded-port", "x-forwarded-prefix", "x-forwarded-scheme", "x-forwarded-protocol", "x-forwarded-ssl",
        "x-forwarded-path", "x-forwarded-uri", "x-scheme", "x-url-scheme", "front-end-https", "x-proxied-https",
        "script-name", "path-info", "x-original-url", "x-rewrite-url",
    ]

    /// Whether a field passes from a trusted proxy only if the route keeps it. Few proxies set these fields, and the others
    /// relay what a visitor sends, who could then choose an identity, or a path that no access rule has seen.
    /// `matches` must be true for `name`.
    public static func needsKeep(_ name: HeadByteRange, of source: UnsafeRawBufferPointer) -> Bool {
        source.equalsIgnoringCase(name, "x-original-url") || source.equalsIgnoringCase(name, "x-rewrite-url")
            || Self(name, of: source) == .identity
    }

    /// Like `needsKeep(_:of:)`, for any name in a configuration.
    public static func needsKeep(_ name: String) -> Bool {
        Array(name.utf8).withUnsafeBytes { source in
            let range: HeadByteRange = HeadByteRange(offset: 0, count: source.count)
            return matches(source.bytes, range) && needsKeep(range, of: source)
        }
    }

    private static let hopNames: [StaticString] = [
        "x-forwarded-server", "x-forwarded-by", "client-ip", "x-client-ip", "true-client-ip", "x-cluster-client-ip",
    ]

    @inline(__always)
    static func matches(_ bytes: RawSpan, _ name: HeadByteRange) -> Bool {
        switch name.count {
        case 0..<5: false
        // CGI exposes a Proxy field as HTTP_PROXY, which programs then use as the proxy for their own requests
        // (httpoxy).
        case 5: ByteScanner.matches(bytes, name, "proxy")
        case 8: ByteScanner.matches(bytes, name, "x-scheme")
        case 9: ByteScanner.matches(bytes, name, "client-ip") || ByteScanner.matches(bytes, name, "path-info")
        case 11: elevenLetters(bytes, name)
        case 12: ByteScanner.matches(bytes, name, "x-url-scheme")
        default: name.count > 12 && matchesLongName(bytes, name)
        }
    }

    @inline(__always)
    private static func elevenLetters(_ bytes: RawSpan, _ name: HeadByteRange) -> Bool {
        ByteScanner.matches(bytes, name, "x-client-ip") || ByteScanner.matches(bytes, name, "script-name")
            || ByteScanner.matches(bytes, name, "remote-user")
    }

    @inline(__always)
    private static func matchesLongName(_ bytes: RawSpan, _ name: HeadByteRange) -> Bool {
        if ByteScanner.matches(bytes, HeadByteRange(offset: name.start, count: 12), "x-forwarded-") { return true }
        switch name.count {
        case 13: return ByteScanner.matches(bytes, name, "x-rewrite-url")
        case 14:
            return ByteScanner.matches(bytes, name, "x-original-url")
                || ByteScanner.matches(bytes, name, "true-client-ip")
        case 15:
            return ByteScanner.matches(bytes, name, "front-end-https")
                || ByteScanner.matches(bytes, name, "x-proxied-https")
                || ByteScanner.matches(bytes, name, "x-consumer-name")
        case 17: return ByteScanner.matches(bytes, name, "x-consumer-groups")
        case 19: return ByteScanner.matches(bytes, name, "x-cluster-client-ip")
        default: return false
        }
    }
}
