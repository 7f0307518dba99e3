import Admin
import Configuration
import Glibc
import Model
import Posix
import Proxy
import State
import Testing

@testable import GatewayTestKit

/// Compares the review of random edits with what the router does to random requests before and after them.
@Suite struct RouteReviewPropertyTests {
    private typealias Outcome = (route: Route?, isRefused: Bool)

    @Test(arguments: 1...4) func theReviewAgreesWithTheRouter(seed: Int) throws {
        var files = RandomFiles(seed: UInt64(seed))
        var (moved, opened) = (0, 0)
        for _ in 0..<RandomFiles.rounds {
            let (configurations, texts) = files.nextEdit()
            let difference = ConfigurationDifference(
                configurations, Versions(ClusterState(), ClusterState()), router: StandaloneRouteMatcher.self)
            let review = ChangeReview(of: .configuration(difference, ProbeReport()), at: ChangedCluster.time)
            let routers = configurations.map { ($0.routes, StandaloneRouteMatcher($0.routes, of: $0)) }
            func outcomes(_ request: SyntheticRequest, on listener: String, from client: IPAddress) -> Versions<Outcome>
            {
                routers.map { routes, router in
                    let match = router.find(request, listener: listener, client: client)
                    return (match.map { routes[$0.route] }, match?.conflict != nil)
                }
            }
            let changes = difference.routing.changes
            let isComplete = difference.routing.isComplete
            try #require(isComplete, "\(texts)")
            for change in changes {
                let sample = change.sample
                let headers = sample.headerLines.map { $0.replacing("sample-", with: "") }
                let request = try SyntheticRequest(method: sample.method, url: sample.url, headers: headers)
                let real = outcomes(request, on: change.listener.new, from: sample.client)
                try #require(real.old.route == change.old && real.new.route == change.new, "\(sample)\n\(texts)")
            }
            if changes.isEmpty {
                try #require(
                    review.harms.allSatisfy { $0.contains("gets requests") || $0.contains("grant") },
                    "\(review)\n\(texts)")
            }
            for _ in 0..<150 {
                let (request, text, listener, client) = try files.nextRequest()
                let real = outcomes(request, on: listener, from: client)
                guard real.differ(in: \.route), !real.old.isRefused, !real.new.isRefused else { continue }
                let context: Comment =
                    "\(text) on \(listener) from \(client): \(real.map(\.route?.label))\n\(review)\n\(texts)"
                moved += 1
                try #require(changes.contains { $0.old == real.old.route && $0.new == real.new.route }, context)
                if real.differ(in: \.route?.action) { try #require(!review.effects.isEmpty, context) }
                guard let old = real.old.route, let new = real.new.route, !old.upstreams.isEmpty, !new.upstreams.isEmpty
                else { continue }
                if !old.behavior.auth.isEmpty && new.behavior.auth.isEmpty
                    || !old.behavior.accessLists[0].admits(client) && new.behavior.accessLists[0].admits(client)
                {
                    opened += 1
                    try #require(!(old.upstreams == new.upstreams ? review.dangers : review.harms).isEmpty, context)
                }
            }
        }
        #expect(moved > 2 * RandomFiles.rounds && opened > 0)
    }
}

/// A main file and three parts, of which two may have grants. The vocabulary is small, so that routes overlap.
private struct RandomFiles {
    static let rounds =
        getenv("GWNODE_REVIEW_ROUNDS").flatMap { Int(String(cString: $0)) } ?? (isOptimizedBuild ? 40 : 20)

    private static let hosts = ["*", "*", "a.x.test", "b.x.test", "*.x.test", "*.test"]
    private static let paths = ["/", "/", "/a", "/a", "/b", "/a/b", "/{p}", "/{p}/b", "/a/{n:[0-9]+}", "/{v:a|v[12]}"]
    private static let conditions = [
        "methods: ['GET']", "methods: ['POST', 'HEAD']", "headers: { 'X-A': '1' }", "headers: { 'X-A': false }",
        "headers: { 'X-A': { regex: '[12]+' } }", "headers: { 'X-B': true }", "query: { q: { prefix: '1' } }",
        "cookies: { c: '1' }", "clients: ['10.0.0.0/8']", "clients: ['10.1.0.0/16']", "path: { regex: '.*[.]sql' }",
        "path: { regex: '.*/b(/.*)?' }",
    ]
    private static let grants = [
        "hosts: ['*.x.test']", "hosts: ['a.x.test']", "hosts: ['a.x.test', 'b.x.test'], paths: ['/a']",
        "paths: ['/a']", "hosts: ['*.test', '*.x.test']", "hosts: ['b.x.test'], paths: ['/b', '/a/b']",
    ]

    private struct Files {
        var routes: [String: [[String]]] = [:]
        var grants: [String: String] = [:]
    }

    private var random: RandomSource

    init(seed: UInt64) { random = RandomSource(seed: seed) }

    /// Returns two valid configurations that differ by a few edits.
    mutating func nextEdit() -> (Versions<GatewayConfiguration>, texts: String) {
        var files = Files()
        for name in ["p", "q"] where chance(2) { change(&files) { $0.grants[name] = $1.pick(Self.grants) } }
        let names = chance(4) ? ["main"] : ["main", "main", "p", "q", "r"]
        for _ in 0..<4 + below(12) { change(&files) { $0.routes[$1.pick(names), default: []].append($1.route()) } }
        let old = files
        for _ in 0...below(2) { change(&files) { $1.edit(&$0, in: $1.pick(names)) } }
        let texts = [old, files].map { Self.sources($0).sorted { $0.key < $1.key }.map { "\($0): \($1)\n" }.joined() }
        return (Versions(old, files).map { Self.assemble($0)! }, texts.joined(separator: "---\n"))
    }

    mutating func nextRequest() throws -> (SyntheticRequest, text: String, listener: String, client: IPAddress) {
        let segments = (0..<below(4)).map { _ in pick(["a", "a", "a", "b", "b", "A", "7", "v2", "c", "d.sql"]) }
        let host = pick(["a.x.test", "b.x.test", "c.x.test", "y.test", "other"])
        let path = "/" + segments.joined(separator: "/") + (!segments.isEmpty && chance(8) ? "/" : "")
        let url = "http://\(host)\(path)\(pick(["", "?q=12", "?q=2"]))"
        let headers = [pick(["", "X-A: 1", "X-A: 21", "X-A: 3"]), pick(["", "X-B: x"]), pick(["", "Cookie: c=1"])]
        let method = pick(["GET", "GET", "HEAD", "POST", "PUT"])
        return (
            try SyntheticRequest(method: method, url: url, headers: headers.filter { !$0.isEmpty }),
            "\(method) \(url) \(headers)", pick(["web", "internal"]),
            IPAddress(pick(["10.1.0.1", "10.2.0.1", "192.0.2.1"]))!
        )
    }

    /// Makes a random change that leaves the files valid, if one of a few tries does.
    private mutating func change(_ files: inout Files, _ body: (inout Files, inout RandomFiles) -> Void) {
        for _ in 0..<4 {
            var changed = files
            body(&changed, &self)
            guard Self.assemble(changed) != nil else { continue }
            return files = changed
        }
    }

    private mutating func edit(_ files: inout Files, in name: String) {
        var routes = files.routes[name] ?? []
        let index = below(max(1, routes.count))
        switch routes.isEmpty ? 0 : below(8) {
        case 0, 1: routes.insert(route(), at: index)
        case 2: routes.remove(at: index)
        case 3: routes.swapAt(index, below(routes.count))
        case 4: files.grants[pick(["p", "q"])] = chance(3) ? nil : pick(Self.grants)
        case _:
            let other = route()
            for key in other.indices where chance(3) { routes[index][key] = other[key] }
        }
        files.routes[name] = routes
    }

    /// Each position has the same kind of key in all routes.
    private mutating func route() -> [String] {
        let host = pick(Self.hosts)
        let hosts = host != "*" && chance(6) ? "['\(host)', 'b.x.test']" : "'\(host)'"
        let match =
            chance(2) ? [] : chance(3) ? [pick(Self.conditions), pick(Self.conditions)] : [pick(Self.conditions)]
        return [
            "host: \(hosts)," + (host == "*" && chance(3) ? " everyHost: true," : ""), "path: '\(pick(Self.paths))',",
            chance(6) ? "pathType: 'exact'," : "", chance(8) ? "caseSensitive: false," : "",
            match.isEmpty ? "" : "match: { \(match.joined(separator: ", ")) },",
            chance(4) ? "priority: \(pick(["-1", "1", "2"]))," : "", chance(10) ? "listeners: ['internal']," : "",
            pick(["", "", "auth: ['key'],", "allow: ['10.0.0.0/8'],"]),
            pick(["upstream: 'one',", "upstream: 'one',", "upstream: 'two',", "respond: { status: 403 },"]),
        ]
    }

    private static func sources(_ files: Files) -> [String: String] {
        let routes = files.routes.mapValues {
            $0.map { "\n  { \($0.filter { !$0.isEmpty }.joined(separator: " ")) }," }.joined()
        }
        var sources = routes.filter { !$0.value.isEmpty }.mapValues { "{ routes: [\($0)] }" }
        let grants = files.grants.sorted { $0.key < $1.key }.map {
            "{ name: '\($0)', upstreams: ['one', 'two'], \($1) },"
        }
        sources["main"] = """
            { listeners: [{ name: 'web', port: 80 }, { name: 'internal', port: 81 }], parts: [\(grants.joined())],
              upstreams: [{ name: 'one', backends: ['10.0.0.1:80'] }, { name: 'two', backends: ['10.0.0.2:80'] }],
              routes: [\(routes["main"] ?? "")] }
            """
        return sources
    }

    private static func assemble(_ files: Files) -> GatewayConfiguration? {
        guard let assembled = try? AssembledConfiguration(ConfigurationFile.stored(sources(files))),
            assembled.failures.isEmpty, assembled.parts.values.allSatisfy(\.loaded.grantViolations.isEmpty)
        else { return nil }
        return assembled.merged
    }

    private mutating func below(_ limit: Int) -> Int { Int(random.below(1 << 16)) % limit }
    private mutating func chance(_ oneIn: Int) -> Bool { below(oneIn) == 0 }
    private mutating func pick(_ choices: [String]) -> String { choices[below(choices.count)] }
}
