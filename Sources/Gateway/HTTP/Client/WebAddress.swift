import Posix

/// Where something is on the web: an address with the scheme `http` or `https`, as RFC 9110 section 4.2 has it.
package struct WebAddress: Sendable, CustomStringConvertible {
    package let isSecure: Bool
    package let place: HostPort
    /// Path and query, percent-encoded.
    package let target: String

    /// Nil for what has no host, a user, or characters that an address can not have. A fragment is left out.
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

    /// For the field Host: without a port that the scheme implies.
    package var authority: String {
        let standardPort: UInt16 = isSecure ? 443 : 80
        return place.port == standardPort ? String("\(place)".dropLast(":\(standardPort)".count)) : "\(place)"
    }

    package var description: String { "\(isSecure ? "https" : "http")://\(authority)\(target)" }
}
