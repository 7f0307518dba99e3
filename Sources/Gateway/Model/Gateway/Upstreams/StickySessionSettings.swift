import Posix

/// The settings for session affinity, which keeps a client on one backend with a cookie that identifies the backend
/// opaquely.
///
/// The cookie's value is derived from the configuration alone, so every node interprets it the same way, even after a
/// failover, and no session table is needed.
package struct StickySessionSettings: Equatable, Sendable {
    package enum SameSite: String, Hashable, Sendable, CaseIterable {
        case lax, strict
        case unrestricted = "none"
    }

    package var cookie: String
    /// The secret key of the hash in the sticky session cookie, which prevents recovering a backend's address by brute
    /// force. If nil, the cluster generates and stores one.
    package var secret: String?
    /// The source of `secret`, if the gateway file refers to a stored secret.
    package var secretReference: SecretText?
    /// Whether the cookie has the Secure attribute, so that browsers send it only over TLS.
    package var isSecure: Bool
    /// If nil, the attribute depends on the client's scheme; see `defaultAttributes`.
    package var sameSite: SameSite?
    /// The cookie's Max-Age, or nil for a session cookie.
    package var maximumAge: Nanoseconds?

    package init(
        cookie: String = StickySessionSettings.standardCookie, secret: String? = nil, isSecure: Bool = false,
        sameSite: SameSite? = nil,
        maximumAge: Nanoseconds? = nil
    ) {
        self.cookie = cookie
        self.secret = secret
        self.isSecure = isSecure
        self.sameSite = sameSite
        self.maximumAge = maximumAge
    }

    package static let standardCookie = "gwnode-backend"

    /// Returns the default cookie name of an upstream in a configuration with several sticky upstreams, which would
    /// otherwise overwrite each other's cookies.
    package static func standardCookie(of upstream: String) -> String {
        // The name of a part's upstream has a slash, which the name of a cookie cannot have.
        "\(standardCookie)-\(String(upstream.map { $0 == "/" ? "~" : $0 }))"
    }

    /// Returns the names under which a client may hold the cookie. Both default names are accepted, so that sessions
    /// survive when other sticky upstreams are added or removed.
    package func acceptedCookies(upstream: String) -> [String] {
        let defaults = [Self.standardCookie, Self.standardCookie(of: upstream)]
        return [cookie] + (defaults.contains(cookie) ? defaults.filter { $0 != cookie } : [])
    }

    /// Returns the cookie value that identifies `backend` within `upstream`.
    package func token(upstream: String, backend: BackendAddress) -> StickyToken {
        let secret = Array((secret ?? "").utf8)
        let key = SipHash.Key(
            SipHash.hash(secret, key: SipHash.Key(1, 1)), SipHash.hash(secret, key: SipHash.Key(2, 2)))
        return StickyToken(number: SipHash.hash(Array("\(upstream) \(backend)".utf8), key: key))
    }

    /// Returns the Set-Cookie field line for `token`. The cookie is HttpOnly, so scripts on the page cannot read it.
    package func fieldLine(_ token: StickyToken, isHTTPS: Bool) -> String {
        var line: String = "Set-Cookie: \(cookie)=\(token); Path=/; HttpOnly"
        if let sameSite {
            line += "; SameSite=\(sameSite.rawValue.capitalizedFirst)\(isSecure ? "; Secure" : "")"
        } else {
            line += Self.defaultAttributes(isHTTPS: isHTTPS || isSecure).description
        }
        if let maximumAge { line += "; Max-Age=\(maximumAge.count / 1_000_000_000)" }
        return line + "\r\n"
    }

    /// Returns the attributes of a cookie that only selects a backend or an upstream. Browsers leave a `Lax` cookie out of
    /// a POST from a sign-in or payment page, whose response would then replace it. They accept `None` only with `Secure`.
    package static func defaultAttributes(isHTTPS: Bool) -> StaticString {
        isHTTPS ? "; SameSite=None; Secure" : "; SameSite=Lax"
    }
}

extension String {
    fileprivate var capitalizedFirst: String { prefix(1).uppercased() + dropFirst() }
}

extension [Upstream] {
    /// The upstreams with a cookie name of their own for each one that would share the default name.
    package var withDistinctStickyCookies: [Upstream] {
        let sharing = indices.filter { self[$0].sticky?.cookie == StickySessionSettings.standardCookie }
        var upstreams = self
        for index in sharing where sharing.count > 1 {
            upstreams[index].sticky?.cookie = StickySessionSettings.standardCookie(of: self[index].name)
        }
        return upstreams
    }
}
