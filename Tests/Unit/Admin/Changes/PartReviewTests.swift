import Admin
import Configuration
import Model
import Posix
import State
import Testing

@Suite struct PartReviewTests {
    private func main(_ route: String = "") -> String {
        """
        { listeners: [{ name: 'web', port: 80 }], routes: [\(route)], upstreams: [{ name: 'app', backends: ['10.0.0.1:80'] }],
          parts: [{ name: 'shop', hosts: ['shop.test'], backends: ['10.0.0.1'] }] }
        """
    }

    @Test(arguments: [("/.well-known", true), ("/.git", false)])
    func displacingARouteOfAPartIsHarmful(path: String, isHarmful: Bool) throws {
        let part = "{ routes: [{ host: 'shop.test', path: '/.well-known/keys', respond: {} }] }"
        let cluster = try ChangedCluster(["main": main(), "shop": part])
        let difference = try cluster.difference([
            "main": main("{ everyHost: true, path: '\(path)', respond: { body: 'x' } }"), "shop": part,
        ])
        let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
        #expect(harms.contains { $0.contains("/.well-known/keys will go to a route of another file") } == isHarmful)
    }

    @Test(arguments: [FeatureLevel.fifth, .sixth])
    func aNewKeySaysThatItEndsTheWayBack(level: FeatureLevel) throws {
        let cluster = try ChangedCluster(["main": main()], level: level)
        let route = "{ path: '/', files: { root: '/srv', sendPHPSources: true } }"
        let difference = try cluster.difference(["main": main(route)])
        let warnings = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).warnings
        #expect(warnings.contains { $0.contains("ends the way back") } == (level == .fifth))
    }

    @Test(arguments: [
        ("path: '/admin'", true), ("path: '/admin/users/new'", true), ("path: '/admin', auth: ['key']", false),
        ("path: '/admin', pathType: 'exact'", false), ("path: '/admin/other'", false), ("path: '/123'", false),
    ])
    func takingRequestsFromAProtectedParameterIsHarmful(keys: String, isHarmful: Bool) throws {
        let part =
            "{ routes: [{ host: 'shop.test', path: '/{tenant:[a-z]+}/users', upstream: '10.0.0.1:80', auth: ['key'] }] }"
        let cluster = try ChangedCluster(["main": main(), "shop": part])
        let difference = try cluster.difference([
            "main": main("{ everyHost: true, upstream: 'app', \(keys) }"), "shop": part,
        ])
        let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
        #expect(harms.contains { $0.contains("lacks the access rules") } == isHarmful)
    }

    @Test func aPathThatIsPublicAlreadyLosesNoRules() throws {
        let routes = "{ path: '/{x}', upstream: 'app', auth: ['key'] }, { path: '/static', upstream: 'app' }"
        let difference = try ChangedCluster(["main": main(routes)])
            .difference(["main": main(routes + ", { path: '/static/img', upstream: 'app' }")])
        #expect(ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms == [])
    }

    @Test(arguments: ["auth: []", "auth: ['key'], consumers: ['group:staff']"])
    func extendingALaxerRouteToEveryHostIsHarmful(rules: String) throws {
        let named = "{ host: 'a.test', path: '/{x}/users', upstream: 'app', auth: ['key'], consumers: ['anna'] }"
        let files = [false, true].map {
            ["main": main("\(named), { path: '/admin', upstream: 'app', everyHost: \($0), \(rules) }")]
        }
        let difference = try ChangedCluster(files[0]).difference(files[1])
        let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
        #expect(harms.contains { $0.contains("lacks the access rules") })
    }

    @Test(arguments: [
        ("path: '/{x}'", true), ("path: '/', match: { methods: ['GET'] }", true),
        ("path: '/ADMIN', caseSensitive: false", true),
        ("path: '/{x:[0-9]+}'", false), ("path: '/{x}', pathType: 'exact'", false),
        ("path: '/{x}', auth: ['key']", false),
        ("path: '/{x}', host: 'b.test'", false),
    ])
    func outrankingAProtectedRouteIsHarmful(keys: String, isHarmful: Bool) throws {
        func files(protected: Int, other: Int?) -> [String: String] {
            let first =
                "{ host: 'a.test', path: '/admin/users', upstream: 'app', auth: ['key'], priority: \(protected) }"
            return ["main": main(first + (other.map { ", { upstream: 'app', priority: \($0), \(keys) }" } ?? ""))]
        }
        func isRefused(_ old: [String: String], _ new: [String: String]) throws -> Bool {
            let difference = try ChangedCluster(old).difference(new)
            let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
            return harms.contains { $0.contains("lacks the access rules") }
        }
        #expect(try isRefused(files(protected: 0, other: nil), files(protected: 0, other: 5)) == isHarmful)
        #expect(try isRefused(files(protected: 0, other: 0), files(protected: -1, other: 0)) == isHarmful)
        #expect(try !isRefused(files(protected: 0, other: 5), files(protected: 0, other: 6)))
    }

    @Test(arguments: [
        ("path: '/admin', AUTH, priority: 5; host: 'a.test'", "path: '/admin', AUTH; host: 'a.test'", true),
        ("path: '/admin', AUTH, everyHost: true; host: 'a.test'", "path: '/admin', AUTH; host: 'a.test'", true),
        ("path: '/a', AUTH, match: { methods: ['POST'] }; path: '/a'", "OLD; path: '/a/b'", true),
        ("path: '/', AUTH, match: { path: { regex: '/admin.*' } }", "OLD; path: '/blog'", false),
        (
            "path: '/', AUTH, match: { path: { regex: '/a.*' } }", "path: '/', match: { path: { regex: '.*x' } }; OLD",
            true
        ),
        ("path: '/a', AUTH", "OLD; path: '/{x}', auth: ['basic'], priority: 1", true),
        (
            "path: '/a', AUTH, priority: 5, match: { methods: ['PUT'] }; host: 'a.test'",
            "path: '/a', AUTH, match: { methods: ['PUT', 'POST'] }; host: 'a.test'", true
        ),
        ("path: '/{x}/u', AUTH", "OLD; path: '/{x:[a-z]+}/u'", true),
        ("path: '/a', allow: ['10.1.0.0/16']", "OLD; path: '/{x}', allow: ['10.0.0.0/8'], priority: 1", true),
        ("path: '/a', AUTH; path: '/a/b'", "path: '/a', AUTH; path: '/a/b', priority: 1", false),
    ])
    func precedenceIsComparedBeforeAndAfter(old: String, new: String, isHarmful: Bool) throws {
        #expect(try harms(old, new).contains { $0.contains("lacks the access rules") } == isHarmful)
    }

    private func harms(_ old: String, _ new: String) throws -> [String] {
        let files = [old, new.replacing("OLD", with: old)].map { text in
            let routes = text.replacing("AUTH", with: "auth: ['key']").split(separator: ";")
            return ["main": main(routes.map { "{ upstream: 'app', \($0) }" }.joined(separator: ", "))]
        }
        let difference = try ChangedCluster(files[0]).difference(files[1])
        return ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
    }

    @Test(arguments: [("['a.test']", true), ("['a.test', 'b.test']", false)])
    func anAliasNeedsTheRefusalsOfItsSite(hosts: String, isHarmful: Bool) throws {
        let files = [("['a.test']", "['a.test']"), ("['a.test', 'b.test']", hosts)].map { site, rule in
            let refusal =
                "{ host: \(rule), match: { path: { regex: '.*[.]sql' } }, priority: 1, respond: { status: 404 } }"
            return ["main": main("{ host: \(site), upstream: 'app' }, \(refusal)")]
        }
        let difference = try ChangedCluster(files[0]).difference(files[1])
        let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
        #expect(harms.contains { $0.contains("will not apply to the new host") } == isHarmful)
    }

    @Test(arguments: [
        (
            "host: '*.test'; host: '*.test', path: '/admin', AUTH",
            "host: '*.test'; host: '*.test', path: '/admin', AUTH; host: 'a.test'"
        ),
        (
            "host: 'a.test', path: '/v'; host: 'a.test', path: '/v/x', AUTH",
            "host: ['a.test', 'b.test'], path: '/v'; host: 'a.test', path: '/v/x', AUTH"
        ),
    ])
    func aNewHostNeedsTheRulesOfItsWildcardOrPath(old: String, new: String) throws {
        #expect(try harms(old, new).contains { $0.contains("access rules") })
    }
}
