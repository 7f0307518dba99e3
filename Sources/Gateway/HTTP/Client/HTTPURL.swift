import Posix

/// An `http` or `https` URL (RFC 9110 section 4.2).
package struct HTTPURL: Sendable, CustomStringConvertible {
    package let isSecure: Bool
    package let place: HostPort
    /// The request target: the percent-encoded path and query.
    package let target: String

    /// Parses a URL and drops its fragment. Returns nil if the URL has no host, has userinfo, or contains invalid
    /// characters.
    package init?(_ text: String) {
        guard text.utf8.allSatisfy({ 0x21...0x7e ~= $0 }),
            let scheme = ["http://", "https://"].first(where: { text.lowercased().hasPrefix($0) })
        else { return nil }
        isSecure = scheme == "https://"
        let rest = text.dropFirst(scheme.count).prefix { $0 != "#" }
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let standardPort: UInt16 = isSecure ? 443 : 80
        guard let place = HostPort(parsing: String(authority)) ?? HostPort(parsing: "\(authority):\(standardPort)")
        else {
            return nil
        }
        self.place = place
        let target = rest.dropFirst(authority.count)
        self.target = target.hasPrefix("/") ? String(target) : "/\(target)"
    }

    /// The value for the Host field. The scheme's default port is omitted.
    package var authority: String {
        let standardPort: UInt16 = isSecure ? 443 : 80
        return place.port == standardPort ? String("\(place)".dropLast(":\(standardPort)".count)) : "\(place)"
    }

    package var description: String { "\(isSecure ? "https" : "http")://\(authority)\(target)" }
}
