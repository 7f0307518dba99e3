import Admin
import Posix
import Testing

@Suite struct HTTPSReviewTests {
    private func file(_ routes: String, settings: String = "acme: {}, listeners: [{ name: 'web', port: 80 }]") -> String
    {
        "{ \(settings), routes: [{ path: '/', upstream: '10.0.0.1:80' }, \(routes)] }"
    }

    private func harms(from old: String, to new: String) throws -> String {
        let difference = try ChangedCluster(["main": old]).difference(["main": new])
        return ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms.joined()
    }

    @Test(arguments: [
        ("['https']", 1, true), ("['web']", 1, true), ("['web', 'https']", 1, false), ("['https']", 2, false),
    ])
    func aRuleMustHoldOnBothListeners(listeners: String, server: Int, isHarmful: Bool) throws {
        let rule = "{ path: '/admin', listeners: \(listeners), auth: ['key'], upstream: '10.0.0.\(server):80' }"
        #expect(try harms(from: file(""), to: file(rule)).contains("port 80 will") == isHarmful)
        #expect(try harms(from: file(rule), to: file(rule + ", { path: '/a', respond: {} }")) == "")
    }

    @Test(arguments: [("", 1, true), ("auth: ['key'],", 1, true), ("everyHost: true,", 1, false), ("", 3, false)])
    func namingAHostMustNotHideItsPaths(setting: String, server: Int, isHarmful: Bool) throws {
        let api = "{ path: '/api', \(setting) upstream: '10.0.0.2:80' },"
        let named = api + "{ host: 'shop.test', upstream: '10.0.0.\(server):80' }"
        #expect(try harms(from: file(api), to: file(named)).contains("/api will no longer apply") == isHarmful)
    }

    @Test func aNewListenerMustNotBypassARuleOfAnother() throws {
        let rule = "{ path: '/admin', listeners: ['web'], auth: ['key'], upstream: '10.0.0.1:80' }"
        let plain = "listeners: [{ name: 'web', port: 8000 }]"
        let found = try harms(from: file(rule, settings: plain), to: file(rule, settings: plain + ", acme: {}"))
        #expect(found.contains("port 443 will serve /admin without"))
    }

    @Test(arguments: [("", true), ("redirectTo: 'own'", false)])
    func aNewListenerMustNotDropClientCertificates(setting: String, isHarmful: Bool) throws {
        let own =
            "{ name: 'own', port: 8443, tls: { acme: {}, clientCertificates: { authority: '/a', mode: 'required' } } }"
        let extended = file("", settings: "listeners: [\(own), { name: 'web', port: 80, \(setting) }]")
        let found = try harms(from: file("", settings: "listeners: [\(own)]"), to: extended)
        #expect(found.contains("client certificates") == isHarmful)
    }
}
