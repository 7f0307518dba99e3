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
            "main": main("{ everyHost: true, path: '\(path)', respond: {} }"), "shop": part,
        ])
        let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
        #expect(harms.contains { $0.contains("loses /.well-known/keys") } == isHarmful)
    }

    @Test(arguments: [("script", true), ("case", false)])
    func raisingTheLevelIsHarmfulIfItStopsACheckProgram(reading: String, isHarmful: Bool) throws {
        let part =
            "{ upstreams: [{ name: 'db', backends: ['10.0.0.1:80'], health: { type: 'program', name: 'ping' } }] }"
        var cluster = try ChangedCluster(["main": main()], level: .fourth)
        let stored = ConfigurationFilesChange(
            main: nil, parts: [.init(name: "shop", source: part)], backends: [],
            expectedRevision: cluster.state.revision,
            author: "eva", message: "", at: ChangedCluster.time)
        try cluster.commit(.applyFiles(stored))
        let route = "{ path: '/', upstream: '10.0.0.2:80', pathReadings: ['\(reading)'] }"
        var upload = ConfigurationUpload(files: ConfigurationFile.stored(["main": main(route)]), author: "eva")
        upload.base(on: cluster.state)
        let difference = try ConfigurationProposal(upload, reusing: nil).difference(
            from: cluster.state, reusing: nil, at: .now())
        let harms = ChangeReview(of: .configuration(difference, ProbeReport(results: [:])), at: .now()).harms
        #expect(harms.contains { $0.contains("stops the check program of shop/db") } == isHarmful)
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
}
