import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct ReplacedForwardingFieldTests {
    private static let names = ["X-Forwarded-Proto", "X-Forwarded-Host", "Forwarded"]

    @Test(arguments: names, ["[]", "['127.0.0.1']"])
    func theRoutesValueIsTheOnlyOne(name: String, trustedProxies: String) throws {
        let backend = try TestBackend(named: "app")
        let edit = "requestHeaders: { set: { '\(name)': 'by-{scheme}' } }"
        let main = """
            { listeners: [{ name: 'web', port: 80 }], clients: { trustedProxies: \(trustedProxies) },
              upstreams: [{ name: 'app', backends: ['\(backend.address)'], timeouts: { connect: '20s' } }],
              routes: [], policies: [{ name: 'granted', \(edit) }],
              parts: [{ name: 'shop', hosts: ['test'], upstreams: ['app'], policies: ['granted'] }] }
            """
        let part = """
            { routes: [{ host: 'test', upstream: 'app', policies: ['granted'] },
                       { host: 'test', path: '/own', upstream: 'app', \(edit) }] }
            """
        let files = try AssembledConfiguration(ConfigurationFile.stored(["main": main, "shop": part]))
        let gateway = try TestGateway(files.merged)
        let sent = Self.names.map { "\($0): client\r\n" }.joined()
        #expect(try gateway.connect().get(fields: sent).status == 200)
        let request = try #require(backend.requests.last)
        #expect(request.all(name) == ["by-http"])
        #expect(Self.names.allSatisfy { request.all($0).count == 1 })
        #expect(try gateway.connect().get("/own").status == 503, "the grant does not cover the part's own edit")
    }

    @Test(arguments: [("te.*", 403), ("www.*", 200)]) func aProxysHostDoesNotDecideAConditionOnHost(
        regex: String, status: Int
    ) throws {
        let main = """
            { listeners: [{ name: 'web', port: 80 }], clients: { trustedProxies: ['127.0.0.1'] },
              routes: [{ path: '/', match: { headers: { Host: { regex: '\(regex)' } } }, respond: { status: 403 } },
                       { path: '/', respond: {} }] }
            """
        let gateway = try TestGateway(try AssembledConfiguration(ConfigurationFile.stored(["main": main])).merged)
        #expect(try gateway.connect().get(fields: "X-Forwarded-Host: www.test\r\n").status == status)
    }

    @Test(
        arguments: [
            (false, "test", "", "", ["80"]), (false, "test:", "", "", ["80"]), (false, "[::1]:8443", "", "", ["8443"]),
            (false, "test:81", "X-Forwarded-Port: 1\r\nX_Forwarded_Port: 2\r\nX-Forwarded-Proto: https", "", ["81"]),
            (true, "test", "X-Forwarded-Proto: https", "", ["443"]),
            (true, "test:8443", "X-Forwarded-Host: test:8443", "", ["8443"]),
            (true, "test", "X-Forwarded-Port: 444", "", ["444"]),
            (true, "test", "X-Forwarded-Port: 444\r\nConnection: X-Forwarded-Port", "", ["80"]),
            (true, "inner:8080", "X-Forwarded-Host: www.test", "", []),
            (false, "test", "", "set: { 'X-Forwarded-Port': '9' }", ["9"]),
            (false, "test", "", "remove: ['x-forwarded-port']", []),
            (false, "test", "", "set: { 'X-Forwarded-Proto': 'https' }", []),
        ] as [(Bool, String, String, String, [String])])
    func thePortIsThatOfTheClientsURL(isTrusted: Bool, host: String, sent: String, edit: String, ports: [String]) throws
    {
        let backend = try TestBackend(named: "app")
        let configuration: GatewayConfiguration = try RouteFile.read(
            "{ path: '/', upstream: '\(backend.address)', requestHeaders: { \(edit) } }",
            "clients: { trustedProxies: [\(isTrusted ? "'127.0.0.1'" : "")] }")
        let gateway = try TestGateway(configuration, pki: nil)
        let client = try gateway.connect()
        try client.send("GET / HTTP/1.1\r\nHost: \(host)\r\n\(sent)\(sent.isEmpty ? "" : "\r\n")\r\n")
        #expect(try client.readMessage().status == 200)
        #expect(backend.requests.last?.all("X-Forwarded-Port") == ports)
        #expect(backend.requests.last?["X_Forwarded_Port"] == nil)
    }
}
