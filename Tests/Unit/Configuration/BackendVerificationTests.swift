import Configuration
import Model
import TLS
import Testing

@Suite struct BackendVerificationTests {
    @Test(
        arguments: [
            ("verify: 'chain', authority: '/ca.pem'", .chain), ("verify: 'chain'", nil), ("verify: 'name'", nil),
            ("verify: 'false'", .off), ("authority: '/ca.pem'", .chainAndName),
        ] as [(String, TLSClientSettings.Verification?)])
    func onlyAnOwnAuthorityMayVouchForAnyName(keys: String, expected: TLSClientSettings.Verification?) {
        let text = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ path: '/', upstream: 'app' }],
              upstreams: [{ name: 'app', backends: ['10.0.0.1:443'], tls: { \(keys) } }] }
            """
        let loaded = try? GatewayConfiguration.load(Array(text.utf8), file: "", as: .new)
        #expect(loaded?.value.upstreams[0].tls?.verification == expected)
    }
}
