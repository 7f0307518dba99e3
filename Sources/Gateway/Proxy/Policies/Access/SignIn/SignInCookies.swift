import HTTP
import Model
import Posix

/// The cookies of one OpenID Connect provider.
///
/// A session that does not fit into one cookie continues in further ones. The first byte of the first cookie is their
/// number. One more cookie identifies the browser during its sign-ins, so that many tabs need no more than one.
struct SignInCookies {
    /// The bytes with which the names of all these cookies start.
    static let prefixes = [securePrefix + stem, stem]
    static let maxSessionCookies = 4
    /// Browsers keep cookies of 4,096 bytes, including the name and, for some, the attributes.
    private static let maxValueBytes = 3800
    /// A cookie with this prefix cannot be set by another host or over plain HTTP.
    private static let securePrefix = "__Host-"
    private static let stem = "gwnode.oidc."

    let provider: String
    let isSecure: Bool

    private var base: String { (isSecure ? Self.securePrefix : "") + Self.stem + provider }
    var browser: String { base + "~browser" }
    var session: [String] { [base] + (2...Self.maxSessionCookies).map { "\(base)~\($0)" } }

    func setting(browserID: String) -> String { line(browser, browserID, maxAge: nil) }

    /// Returns nil if the session is too large.
    func setting(session text: String, lifetime: Nanoseconds) -> String? {
        let bytes = Array(text.utf8)
        var values = stride(from: 0, to: bytes.count, by: Self.maxValueBytes).map {
            String(decoding: bytes[$0...].prefix(Self.maxValueBytes), as: UTF8.self)
        }
        guard 1...Self.maxSessionCookies ~= values.count else { return nil }
        values[0] = "\(values.count)\(values[0])"
        return zip(session, values).map { line($0, $1, maxAge: Int(lifetime.seconds)) }.joined()
    }

    var removingSession: String { session.map { line($0, "", maxAge: 0) }.joined() }

    private func line(_ name: String, _ value: String, maxAge: Int?) -> String {
        let attributes = (maxAge.map { "; Max-Age=\($0)" } ?? "") + (isSecure ? "; Secure" : "")
        return "Set-Cookie: \(name)=\(value); Path=/; HttpOnly; SameSite=Lax\(attributes)\r\n"
    }
}

/// The settings of a route's OpenID Connect provider that a worker needs to find a request's session.
struct CompiledSignIn {
    enum Endpoint { case callback, signOut }

    private typealias CookiePrefixes = UnsafeBufferPointer<UnsafeRawBufferPointer>

    let name: UnsafeRawBufferPointer
    private let nameHash: UInt64
    private let callbackPath: UnsafeRawBufferPointer
    private let signOutPath: UnsafeRawBufferPointer
    private let secureCookies: CookiePrefixes
    private let plainCookies: CookiePrefixes

    init(provider: String, in arena: MemoryArena) {
        func cookies(isSecure: Bool) -> CookiePrefixes {
            arena.copy(SignInCookies(provider: provider, isSecure: isSecure).session.map { arena.copy("\($0)=") })
        }
        name = arena.copy(provider)
        nameHash = StableHash.hash(provider)
        callbackPath = arena.copy(OIDCSettings.callbackPath(of: provider))
        signOutPath = arena.copy(OIDCSettings.signOutPath(of: provider))
        (secureCookies, plainCookies) = (cookies(isSecure: true), cookies(isSecure: false))
    }

    @inline(__always)
    func endpoint(at path: UnsafeRawBufferPointer) -> Endpoint? {
        path.equalsExactly(callbackPath) ? .callback : path.equalsExactly(signOutPath) ? .signOut : nil
    }

    /// Returns the sealed session of a request.
    ///
    /// - Parameter scratch: Memory in which the parts of a long session are joined.
    func sealedSession(
        in head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable, isSecure: Bool,
        using scratch: UnsafeMutableRawBufferPointer
    ) -> UnsafeRawBufferPointer? {
        let names = isSecure ? secureCookies : plainCookies
        guard let first = head.cookie(after: names[0], in: source, fields), first.count > 1 else { return nil }
        let (count, start) = (Int(first[0]) - 0x30, UnsafeRawBufferPointer(rebasing: first[1...]))
        if count == 1 { return start }
        guard 2...names.count ~= count else { return nil }
        var output = HeadWriter(scratch)
        output.write(start)
        for name in names[1..<count] {
            guard let part = head.cookie(after: name, in: source, fields) else { return nil }
            output.write(part)
        }
        return output.bytes
    }

    /// Returns the number under which a worker caches an opened session. It covers all that opening checks besides the
    /// session's text and age.
    @inline(__always)
    func cacheEpoch(host: UnsafeRawBufferPointer, isSecure: Bool, serviceEpoch: UInt64) -> UInt64 {
        StableHash.hash(host, key: serviceEpoch ^ nameHash ^ (isSecure ? 1 : 0))
    }

    /// Whether a request loads a page in a browser. A script would mistake the issuer's page for its response.
    static func isNavigation(
        _ head: RequestHead, _ source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    )
        -> Bool
    {
        guard head.traits.method == .get || head.traits.method == .head, !head.authority.isEmpty else { return false }
        for index in 0..<head.fieldCount where source.equalsIgnoringCase(fields[index].name, "sec-fetch-mode") {
            return source.equalsIgnoringCase(fields[index].value, "navigate")
        }
        return LocalResponseFormat.negotiate(inHead: source) == .html
    }
}
