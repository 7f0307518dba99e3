import Configuration
import Model
import Posix
import Testing

@testable import GatewayTestKit

@Suite struct PartIdentityTests {
    /// Returns whether a route of a stored part gets the value `boss` to the backend. If not, there must be a warning.
    private func asserts(_ settings: String, in part: String = "shop") throws -> Bool {
        let backend = try TestBackend(named: "accounts")
        let backends = "backends: ['\(backend.address)'], timeouts: { connect: '20s' }"
        let edit = "requestHeaders: { set: { 'X-Consumer-Name': 'boss' } }"
        let main = """
            { listeners: [{ name: 'web', port: 80 }], routes: [{ host: 'other', upstream: 'accounts' }],
              upstreams: [{ name: 'accounts', \(backends) }], policies: [{ name: 'granted', \(edit) }],
              authProviders: [{ name: 'sso', type: 'forward', path: '/', upstream: 'accounts', copyHeaders: ['X-Mail', 'Authorization'] }],
              parts: [{ name: 'shop', hosts: ['test'], upstreams: ['accounts'], policies: ['granted'], backends: ['127.0.0.1'] }] }
            """
        let text = """
            { routes: [{ host: 'test', \(settings) }], upstreams: [{ name: 'own', \(backends) }],
              policies: [{ name: 'own', \(edit) }] }
            """
        let files = try AssembledConfiguration(ConfigurationFile.stored(["main": main, part: text]))
        let warnings = try #require(files[part], "\(files.failures)").loaded.warnings
        let gateway = try TestGateway(files.merged)
        #expect(try gateway.connect().get(fields: "X-Mail: boss\r\n").status == 200)
        let arrives = backend.requests.contains { $0.fields.contains { $0.hasSuffix("boss") } }
        #expect(warnings.contains { $0.description.contains("who the client is") } != arrives)
        return arrives
    }

    @Test(arguments: [
        "set: { 'X-Consumer-Name': 'boss' }", "add: { 'x-consumer-groups': 'boss' }", "set: { X_Mail: 'boss' }",
        "set: { 'Remote-User': 'boss' }", "set: { 'True-Client-IP': 'boss' }", "keep: ['X-Mail']", "keep: 'x-mail'",
    ])
    func partAssertsIdentitiesOnlyToItsOwnUpstreams(edit: String) throws {
        let edits = "requestHeaders: { \(edit) }"
        for target in [
            "upstream: 'accounts'", "split: [{ upstream: 'own' }, { upstream: 'accounts' }]",
            "upstream: 'own', mirror: { upstream: 'accounts' }",
        ] {
            #expect(try !asserts("\(target), \(edits)"), "\(target)")
        }
        #expect(try asserts("upstream: 'own', \(edits)"))
        #expect(try asserts("upstream: 'accounts', \(edits)", in: "trusted"))
    }

    @Test func onlyPoliciesOfTheMainFileAssertIdentities() throws {
        #expect(try asserts("upstream: 'accounts', policies: ['granted'], requestHeaders: { set: { A: '1' } }"))
        #expect(try !asserts("upstream: 'accounts', policies: ['own']"))
        #expect(
            try !asserts(
                "upstream: 'accounts', policies: ['granted'], requestHeaders: { set: { 'X-Consumer-Name': 'other-boss' } }"
            ))
    }

    @Test(arguments: ["X-Env", "Authorization", "X-Forwarded-Prefix"]) func otherHeadersPass(name: String) throws {
        #expect(try asserts("upstream: 'accounts', requestHeaders: { set: { '\(name)': 'boss' } }"))
    }
}
