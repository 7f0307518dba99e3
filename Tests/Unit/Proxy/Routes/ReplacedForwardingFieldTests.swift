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
}
