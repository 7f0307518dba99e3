import Configuration
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// A listener that redirects to HTTPS, behind a proxy that terminates TLS.
@Suite struct ProxiedHTTPSTests {
    private static let https: String = "X-Forwarded-Proto: https"
    private static let trust: String = "trustedProxies: ['127.0.0.1']"

    /// Returns the worker's response, whose status `gwnode explain` must predict.
    private func response(to field: String, clients: String, tls: String = "", route: String = "") throws
        -> TestSocket.Message
    {
        let file: String = """
            { listeners: [{ name: 'web', port: 80, redirectTo: 'tls' },
                { name: 'tls', port: 443, tls: { certificates: [{ certificate: '/c', key: '/k' }], \(tls) } }],
              clients: { \(clients) }, routes: [{ path: '/', respond: {} }, \(route)] }
            """
        let configuration: GatewayConfiguration = try GatewayConfiguration.read(Array(file.utf8), file: "g")
        let gateway = try TestGateway(configuration, pki: nil)
        let endpoint: SocketAddress = try #require(SocketAddress("127.0.0.2:0"))
        let serves: Bool = configuration.servesProxiedHTTPS(on: configuration.listeners[0])
        var settings: ListenerSettingsMap = ListenerSettingsMap()
        settings.set(ListenerSettings(name: "web", redirectPort: 443, servesProxiedHTTPS: serves), at: endpoint)
        gateway.pool.setSettings(settings)
        let response = try TestSocket(to: gateway.pool.addListener(endpoint).1).get("/admin", fields: "\(field)\r\n")
        let request = RequestToExplain(
            method: "GET", url: "http://test/admin", headers: [field], client: gateway.address.ip)
        let document = try ExplanationDocument(of: request, in: configuration, consumers: .after([])) { _ in [] }
        #expect(document.status == response.status)
        withExtendedLifetime(gateway) {}
        return response
    }

    @Test func aTrustedProxysSchemeCounts() throws {
        #expect(try response(to: Self.https, clients: Self.trust).status == 200)
        #expect(try response(to: "X-Forwarded-Proto: http", clients: Self.trust).status == 308)
        let forwarded: String = "Forwarded: for=192.0.2.1;proto=https"
        #expect(try response(to: forwarded, clients: "\(Self.trust), forwardedField: 'forwarded'").status == 200)
        #expect(try response(to: forwarded, clients: Self.trust).status == 308, "a visitor may have written it")
    }

    @Test(arguments: [https, "Forwarded: for=192.0.2.1;proto=https"])
    func anUntrustedProxyIsToldWhatIsMissing(field: String) throws {
        let refusal = try response(to: field, clients: "")
        #expect(refusal.status == 400 && refusal.text.contains("clients.trustedProxies"))
    }

    @Test(arguments: [
        ("clientCertificates: { authority: '/ca', mode: 'required' }", "", 400),
        ("", "{ path: '/admin', listeners: ['tls'], respond: { status: 403 } }", 400),
        ("", "{ path: '/admin', listeners: ['tls', 'web'], respond: { status: 403 } }", 403),
    ])
    func aProxyGetsAroundNothingThatTheTargetRequires(tls: String, route: String, status: Int) throws {
        let refusal = try response(to: Self.https, clients: Self.trust, tls: tls, route: route)
        #expect(refusal.status == status && refusal.text.contains("connect to the HTTPS listener") == (status == 400))
    }
}
