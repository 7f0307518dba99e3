import Posix
import VirtualIP

/// The settings for session affinity, which keeps a client on one backend with a cookie that identifies the backend
/// opaquely.
///
/// The cookie's value is derived from the configuration alone, so every node interprets it the same way, even after a
/// failover, and no session table is needed.
package struct StickySessionSettings: Equatable, Sendable {
    package enum SameSite: String, Hashable, Sendable, CaseIterable {
        case lax, strict, none
    }

    package var cookie: String
    /// The secret key of the hash in the sticky session cookie, which prevents recovering a backend's address by brute
    /// force. If nil, the cluster generates and stores one.
    package var secret: String?
    /// Whether the cookie has the Secure attribute, so that browsers send it only over TLS.
    package var isSecure: Bool
    package var sameSite: SameSite
    /// The cookie's Max-Age, or nil for a session cookie.
    package var maximumAge: Nanoseconds?

    package init(
        cookie: String = StickySessionSettings.standardCookie, secret: String? = nil, isSecure: Bool = false,
        sameSite: SameSite = .lax,
        maximumAge: Nanoseconds? = nil
    ) {
        self.cookie = cookie
        self.secret = secret
        self.isSecure = isSecure
        self.sameSite = sameSite
        self.maximumAge = maximumAge
    }

    package static let standardCookie = "gwnode-backend"

    /// Returns the cookie value that identifies `backend` within `upstream`.
    package func token(upstream: String, backend: SocketAddress) -> StickyToken {
        let secret = Array((secret ?? "").utf8)
        let key = ReleaseNoticeSigningKey(
            first: SipHash.hash(secret, key: ReleaseNoticeSigningKey(first: 1, second: 1)),
            second: SipHash.hash(secret, key: ReleaseNoticeSigningKey(first: 2, second: 2)))
        return StickyToken(number: SipHash.hash(Array("\(upstream) \(backend)".utf8), key: key))
    }

    /// Returns the Set-Cookie field line for `token`. The cookie is HttpOnly, so scripts on the page cannot read it.
    package func fieldLine(_ token: StickyToken) -> String {
        var line = "Set-Cookie: \(cookie)=\(token); Path=/; HttpOnly; SameSite=\(sameSite.rawValue.capitalizedFirst)"
        if isSecure { line += "; Secure" }
        if let maximumAge { line += "; Max-Age=\(maximumAge.count / 1_000_000_000)" }
        return line + "\r\n"
    }
}

extension String {
    fileprivate var capitalizedFirst: String { prefix(1).uppercased() + dropFirst() }
}
