import HTTP
import Model
import Posix

/// Maps sticky session cookies to the backends of one upstream. The `CompiledUpstream` that holds it owns its memory.
struct StickySessionTable {
    private let cookieNames: UnsafeBufferPointer<UnsafeBufferPointer<UInt8>>
    /// The cookie value of each backend, in the upstream's order.
    private let tokens: UnsafeBufferPointer<StickyToken>
    /// Two lines for each backend: the first for HTTP, and the second for HTTPS.
    private let setCookieLines: UnsafeBufferPointer<UnsafeBufferPointer<UInt8>>

    /// Returns nil until the cluster has agreed on a secret for sticky cookies.
    init?(_ sessions: StickySessionSettings, upstream: String, backends: [CompiledBackend]) {
        if sessions.secret == nil { return nil }
        cookieNames = allocateCopy(sessions.acceptedCookies(upstream: upstream).map { allocateCopy(Array($0.utf8)) })
        let tokens = backends.map { sessions.token(upstream: upstream, backend: $0.address.configured) }
        self.tokens = allocateCopy(tokens)
        let lines: [String] = tokens.flatMap { token in [false, true].map { sessions.fieldLine(token, isHTTPS: $0) } }
        setCookieLines = allocateCopy(lines.map { allocateCopy(Array($0.utf8)) })
    }

    func deallocate() {
        for name in cookieNames { name.deallocate() }
        cookieNames.deallocate()
        tokens.deallocate()
        for line in setCookieLines { line.deallocate() }
        setCookieLines.deallocate()
    }

    /// Returns the index of the backend that the request's sticky cookie names, or -1 if there is no such cookie or the
    /// backend is gone.
    func backend(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> Int32 {
        var backend: Int?
        for name in cookieNames {
            _ = head.cookie(UnsafeRawBufferPointer(name), in: source, fields) { value in
                backend = StickyToken(value).flatMap { tokens.firstIndex(of: $0) }
                return backend != nil
            }
            if let backend { return Int32(backend) }
        }
        return -1
    }

    func isOwn(cookie pair: UnsafeRawBufferPointer) -> Bool {
        cookieNames.contains { $0.elementsEqual(pair.prefix { $0 != UInt8(ascii: "=") }) }
    }

    /// Returns the `Set-Cookie` field line that binds a client to the backend.
    @inline(__always)
    func setCookieLine(_ backend: Int32, isHTTPS: Bool) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(setCookieLines[2 * Int(backend) + (isHTTPS ? 1 : 0)])
    }
}
