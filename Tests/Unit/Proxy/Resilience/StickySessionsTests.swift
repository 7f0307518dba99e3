import HTTP
import Model
import Posix
import Testing

@Suite struct StickySessionsTests {
    private let address = SocketAddress("10.0.0.1:80")!
    private let sticky = StickySessionSettings(cookie: "where", secret: "a secret of sixteen")

    private func find(_ field: String, name: String = "where") -> StickyToken? {
        let fields = HeaderFieldTable()
        var head = RequestHead()
        head.fieldCount = 1
        let line = Array("Cookie\(field)".utf8)
        fields[0] = HeaderField(
            name: HeadByteRange(from: 0, to: 6), value: HeadByteRange(from: 6, to: line.count), known: .unknown)
        return line.withUnsafeBytes { line in
            Array(name.utf8).withUnsafeBytes { name in
                head.cookie(name, in: line, fields) { StickyToken($0) != nil }.flatMap { StickyToken($0) }
            }
        }
    }

    @Test func tokenDependsOnUpstreamBackendAndSecret() {
        let token = sticky.token(upstream: "app", backend: .tcp(address))
        #expect(token == sticky.token(upstream: "app", backend: .tcp(address)))
        #expect(token != sticky.token(upstream: "other", backend: .tcp(address)))
        #expect(token != sticky.token(upstream: "app", backend: BackendAddress("10.0.0.1:81")!))
        #expect(
            token
                != StickySessionSettings(secret: "another secret, as long").token(
                    upstream: "app", backend: .tcp(address)))
    }

    @Test func setCookieHasConfiguredAttributes() {
        let token = StickyToken(number: 0xbeef)
        #expect(
            sticky.fieldLine(token, isHTTPS: false)
                == "Set-Cookie: where=000000000000beef; Path=/; HttpOnly; SameSite=Lax\r\n")
        let strict = StickySessionSettings(
            cookie: "c", secret: "a secret of sixteen", isSecure: true, sameSite: .strict, maximumAge: .seconds(60))
        #expect(
            strict.fieldLine(token, isHTTPS: false)
                == "Set-Cookie: c=000000000000beef; Path=/; HttpOnly; SameSite=Strict; Secure; Max-Age=60\r\n")
        let (secure, lax) = (StickySessionSettings(isSecure: true), StickySessionSettings(sameSite: .lax))
        #expect(secure.fieldLine(token, isHTTPS: false).hasSuffix("; HttpOnly; SameSite=None; Secure\r\n"))
        #expect(lax.fieldLine(token, isHTTPS: true).hasSuffix("; HttpOnly; SameSite=Lax\r\n"))
    }

    @Test(arguments: [
        "where=000000000000beef", "a=b; where=000000000000beef", "where=000000000000beef; a=b",
        "a; ;where=000000000000beef",
        "where=nonsense; where=000000000000beef", "xwhere=0000000000000bad; where=000000000000beef",
    ])
    func theCookieIsFound(field: String) {
        #expect(find(field) == StickyToken(number: 0xbeef))
    }

    @Test(arguments: [
        "", ";", "where", "where=", "where=beef", "where=000000000000beef0", "where=000000000000BEEF",
        "where=00000000000-beef", "wher=000000000000beef", "Where=000000000000beef", "where =000000000000beef",
        "where=\"0000000000beef\"",
    ])
    func ignoresMalformedCookies(field: String) {
        #expect(find(field) == nil)
    }

    /// Random bytes never trap the parser, and a complete cookie between them is always found.
    @Test(arguments: (1...20).map { UInt64($0) * 32_452_843 })
    func findsCookieAmongRandomBytes(seed: UInt64) {
        var random = RandomSource(seed: seed)
        let alphabet = Array("where=; 0123456789abcdef\u{0}\u{7f}".utf8)
        for _ in 0..<2_000 {
            let token = StickyToken(number: random.next())
            func noise() -> String {
                String(
                    decoding: (0..<random.below(30)).map { _ in alphabet[Int(random.below(UInt32(alphabet.count)))] },
                    as: UTF8.self)
            }
            _ = find(noise())
            #expect(find("\(noise());where=\(token);\(noise())") != nil)
        }
    }
}
