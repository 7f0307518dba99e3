import HTTP
import Model
import Posix

/// Maps sticky session cookies to the backends of one upstream. The `CompiledUpstream` that holds it owns its memory.
struct StickySessionTable {
    let cookieName: UnsafeBufferPointer<UInt8>
    /// The cookie value of each backend, in the upstream's order.
    private let tokens: UnsafeBufferPointer<StickyToken>
    private let setCookieLines: UnsafeBufferPointer<UnsafeBufferPointer<UInt8>>

    /// Returns nil until the cluster has agreed on a secret for sticky cookies.
    init?(_ sessions: StickySessionSettings, upstream: String, backends: [CompiledBackend]) {
        if sessions.secret == nil { return nil }
        cookieName = allocateCopy(Array(sessions.cookie.utf8))
        let tokens = backends.map { sessions.token(upstream: upstream, backend: $0.address) }
        self.tokens = allocateCopy(tokens)
        setCookieLines = allocateCopy(tokens.map { allocateCopy(Array(sessions.fieldLine($0).utf8)) })
    }

    func deallocate() {
        cookieName.deallocate()
        tokens.deallocate()
        for line in setCookieLines { line.deallocate() }
        setCookieLines.deallocate()
    }

    /// Returns the index of the backend that the request's sticky cookie names, or -1 if there is no such cookie or the
    /// backend is gone.
    func backend(
        _ head: RequestHead, of source: UnsafeRawBufferPointer, _ fields: borrowing HeaderFieldTable
    ) -> Int32 {
        for index in 0..<head.fieldCount {
            let field = fields[index]
            guard field.known == .unknown, StickySessionTable.isCookie(source[field.name.range]) else { continue }
            let value = UnsafeRawBufferPointer(rebasing: source[field.value.range])
            guard let token = StickyToken(cookie: UnsafeRawBufferPointer(cookieName).bytes, in: value.bytes),
                let backend = tokens.firstIndex(of: token)
            else { continue }
            return Int32(backend)
        }
        return -1
    }

    /// Returns the `Set-Cookie` field line that binds a client to the backend.
    @inline(__always)
    func setCookieLine(_ backend: Int32) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(setCookieLines[Int(backend)])
    }

    private static func isCookie(_ name: Slice<UnsafeRawBufferPointer>) -> Bool {
        let expected: StaticString = "cookie"
        guard name.count == expected.utf8CodeUnitCount else { return false }
        for offset in 0..<name.count
        where name[name.startIndex + offset] | 0x20 != (expected.utf8Start + offset).pointee {
            return false
        }
        return true
    }
}
