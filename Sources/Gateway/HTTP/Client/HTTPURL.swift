import Posix

/// An `http` or `https` URL (RFC 9110 section 4.2).
public struct HTTPURL: Sendable, CustomStringConvertible {
    public let isHTTPS: Bool
    public let hostPort: HostPort
    /// The request target: the percent-encoded path and query.
    public let target: String

    /// Parses a URL and drops its fragment. Returns nil if the URL has no host, has userinfo, or contains invalid
    /// characters.
    public init?(_ text: String, allowingTrailingDot: Bool = false) {
        guard text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }),
            let scheme = ["http://", "https://"].first(where: { text.lowercased().hasPrefix($0) })
        else { return nil }
        isHTTPS = scheme == "https://"
        let rest = text.dropFirst(scheme.count).prefix { $0 != "#" }
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let defaultPort: UInt16 = isHTTPS ? 443 : 80
        guard
            let hostPort = HostPort(parsing: String(authority), allowingTrailingDot: allowingTrailingDot)
                ?? HostPort(parsing: "\(authority):\(defaultPort)", allowingTrailingDot: allowingTrailingDot)
        else { return nil }
        self.hostPort = hostPort
        let target = rest.dropFirst(authority.count)
        self.target = target.hasPrefix("/") ? String(target) : "/\(target)"
    }

    /// The value for the Host field. The scheme's default port is omitted.
    public var authority: String {
        let defaultPort: UInt16 = isHTTPS ? 443 : 80
        return hostPort.port == defaultPort ? String("\(hostPort)".dropLast(":\(defaultPort)".count)) : "\(hostPort)"
    }

    public var description: String { "\(isHTTPS ? "https" : "http")://\(authority)\(target)" }
}
