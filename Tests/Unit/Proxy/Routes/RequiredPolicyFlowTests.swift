import Configuration
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

@Suite struct RequiredPolicyFlowTests {
    private func assemble(route: String, _ first: String, _ second: String = "") throws -> AssembledConfiguration {
        let assembled = try files(route: route, first, second)
        try #require(assembled.failures.isEmpty)
        return assembled
    }

    private func files(route: String, _ first: String, _ second: String = "") throws -> AssembledConfiguration {
        let main = """
            { listeners: [{ name: "web", port: 80 }], routes: [],
              policies: [{ name: "first", \(first) }, { name: "second", \(second) }],
              parts: [{ name: "wiki", paths: "/", backends: ["10.0.0.1"], requiredPolicies: ["first", "second"] }] }
            """
        let action = route.contains("upstream") ? "name: 'proxy'" : "respond: {}"
        let part = "{ routes: [{ path: '/', \(action), \(route) }] }"
        return try AssembledConfiguration(ConfigurationFile.stored([PartName.main: main, "wiki": part]))
    }

    private func status(_ assembled: AssembledConfiguration) throws -> Int {
        let gateway = try TestGateway(assembled.merged)
        return try withExtendedLifetime(gateway) { Int(try gateway.connect().get().status) }
    }

    @Test func aClientHasToPassTheRouteAndEachPolicy() throws {
        let admitting = ["", "allow: ['127.0.0.1']"]
        let rules = admitting + ["allow: ['10.0.0.0/8']", "deny: ['127.0.0.0/8']"]
        for route in rules {
            for first in rules {
                for second in rules {
                    let expected = [route, first, second].allSatisfy(admitting.contains) ? 200 : 403
                    #expect(try status(assemble(route: route, first, second)) == expected, "\([route, first, second])")
                }
            }
        }
    }

    @Test func aRouteKeepsItsNarrowerIdentities() throws {
        let assembled = try assemble(
            route: "auth: ['key'], consumers: ['group:admins'], clientSubjects: ['CN=a']",
            "auth: ['key', 'basic'], consumers: ['group:staff'], clientSubjects: ['*']")
        let behavior = assembled.merged.routes[0].behavior
        #expect(behavior.auth == [.key])
        #expect(behavior.accessLists.map(\.consumers) == [["group:admins"], ["group:staff"]])
        #expect(behavior.accessLists.map(\.clientSubjects.count) == [1, 1])
        #expect(assembled.parts["wiki"]?.loaded.warnings.isEmpty == true)
    }

    @Test func aRouteWithoutACommonMethodAdmitsNobody() throws {
        let assembled = try assemble(route: "auth: ['key'], allow: ['127.0.0.1']", "auth: ['basic']")
        #expect(try status(assembled) == 403)
        #expect(assembled.parts["wiki"]?.loaded.warnings.contains(where: \.isLockOut) == true)
    }

    @Test func aNarrowerRouteGetsItsFrontControllersPaths() throws {
        let upstream = "upstream: '10.0.0.1:80'"
        let merged = try assemble(
            route: "\(upstream) }, { path: '/admin', \(upstream), auth: ['key'], consumers: ['anna']",
            "auth: ['key'], consumers: ['group:staff']"
        ).merged
        let matcher = StandaloneRouteMatcher(merged.routes, grants: merged.partGrants)
        let match = matcher.find(try SyntheticRequest(method: "GET", url: "http://a.test/index.php/admin"))
        #expect(match?.route == 1 && match?.conflict == nil)
    }

    @Test func aRouteKeepsItsOtherProtections() throws {
        let behavior = try assemble(
            route:
                "upstream: '10.0.0.1:80', cache: false, accessLog: { hideQuery: ['pin'] }, requestHeaders: { set: { Role: 'guest' } }",
            "cache: {}, accessLog: { hideQuery: ['code'] }, requestHeaders: { add: { Role: 'external' } }"
        ).merged.routes[0].behavior
        #expect(behavior.cache == nil && Set(behavior.hiddenQuery) == ["pin", "code"])
        #expect(
            behavior.requestHeaders.set.map(\.value) == [Template("external")] && behavior.requestHeaders.add.isEmpty)
    }

    @Test(arguments: [
        ("allow: ['10.1.0.0/16']", "allow: ['10.2.0.0/16']", true),
        ("allow: ['10.1.0.0/16']", "allow: ['10.0.0.0/8']", false),
        ("allow: ['10.1.0.0/16']", "deny: ['10.0.0.0/8']", true),
        ("allow: ['10.0.0.0/8']", "deny: ['10.0.0.0/16']", false),
        ("auth: ['key'], consumers: ['anna']", "auth: ['key'], consumers: ['ben']", true),
        ("auth: ['key'], consumers: ['anna']", "auth: ['key'], consumers: ['group:ops']", false),
    ])
    func listsWithoutACommonClientAreReported(one: String, other: String, isLockedOut: Bool) throws {
        for files in [
            try assemble(route: one, other), try assemble(route: other, one), try assemble(route: "", one, other),
        ] {
            #expect(files.parts["wiki"]?.loaded.warnings.contains(where: \.isLockOut) == isLockedOut)
        }
    }

    @Test func requiredConsumersNeedTheOperatorsAuth() throws {
        let problems = try files(route: "auth: ['key']", "consumers: ['anna']").failures["wiki"]?.problems
        #expect(problems?.map { $0.description.contains("have auth added to that policy") } == [true])
    }

    @Test(arguments: [
        ("origins: 'https://a.corp.test'", "origins: 'https://*.corp.test'", "origins: 'https://a.corp.test'"),
        ("origins: 'https://*.a.corp.test'", "origins: 'https://*.corp.test'", "origins: 'https://*.a.corp.test'"),
        ("origins: 'https://a-b.c.corp.test'", "origins: 'https://a-*.corp.test'", "origins: 'https://none.invalid'"),
        ("origins: 'http://a.test'", "origins: 'http://a.test:*'", "origins: 'http://a.test'"),
        ("methods: ['GET', 'PUT']", "methods: ['GET', 'POST'], headers: ['A']", "methods: ['GET'], headers: ['A']"),
        ("origins: 'https://A.test:443'", "origins: 'https://a.test'", "origins: 'https://a.test'"),
        ("credentials: false", "origins: 'https://a.test', credentials: true", "origins: 'https://a.test'"),
    ])
    func corsAllowsWhatBothAllow(one: String, other: String, common: String) throws {
        let expected = try assemble(route: "cors: { \(common) }", "").merged.routes[0].behavior.cors
        for (route, policy) in [(one, other), (other, one)] {
            #expect(
                try assemble(route: "cors: { \(route) }", "cors: { \(policy) }").merged.routes[0].behavior.cors
                    == expected)
        }
    }

    @Test func aRouteMayOnlyTightenSecurityHeaders() throws {
        let route = "responseHeaders: { set: { 'X-Frame-Options': 'DENY', 'Referrer-Policy': 'unsafe-url' } }"
        let gateway = try TestGateway(try assemble(route: route, "securityHeaders: true").merged)
        let response = try withExtendedLifetime(gateway) { try gateway.connect().get() }
        #expect(response["X-Frame-Options"] == "DENY")
        #expect(response["Referrer-Policy"] == "strict-origin-when-cross-origin")
    }

    @Test(
        arguments: [("", "2GB", nil), ("", "1KiB", 1024), ("limits: { bodyBytes: '3GiB' }", "2GiB", 2 << 30)]
            as [(String, String, UInt64?)])
    func aRequiredPolicyRaisesNoBodyLimit(route: String, size: String, limit: UInt64?) throws {
        let files = try assemble(route: "upstream: '10.0.0.1:80', \(route)", "limits: { bodyBytes: '\(size)' }")
        #expect(files.merged.routes.map(\.behavior.bodyBytes) == [limit])
    }
}
