import Configuration
import Model
import Posix
import Proxy
import Testing

@testable import GatewayTestKit

/// Compares routing with the manual's rules for grants, which are restated here on plain strings.
@Suite struct PartGrantPropertyTests {
    private struct Area: Hashable {
        var host: String
        var path: String

        func includes(host other: String) -> Bool {
            host.hasPrefix("*") ? other.hasSuffix(host.dropFirst()) : host == other
        }
        func includes(path other: String) -> Bool { path == "/" || (other.lowercased() + "/").hasPrefix(path + "/") }
        func includes(_ other: Area) -> Bool { includes(host: other.host) && includes(path: other.path) }

        func yields(to other: Area) -> Bool {
            if self == other { return false }
            return host == "*" || host == other.host ? includes(other) : includes(host: other.host)
        }
    }

    private static let hosts = [
        "*", "*.test", "*.x.test", "*.b.x.test", "a.x.test", "b.x.test", "a.b.x.test", "y.test",
    ]
    private static let paths = ["/", "/", "/a", "/b", "/a/b", "/a/b/a"]

    private static func assemble(_ routes: String, grants: String, _ parts: [String: String]) throws
        -> AssembledConfiguration
    {
        var files = parts.mapValues { "{ routes: [\($0)] }" }
        files["main"] = "{ listeners: [{ name: 'web', port: 80 }], routes: [\(routes)], parts: [\(grants)] }"
        return try AssembledConfiguration(ConfigurationFile.stored(files))
    }

    @Test(arguments: 1...(isOptimizedBuild ? 4 : 1)) func partsGetExactlyTheRequestsOfTheirGrants(seed: Int) throws {
        var random = RandomSource(seed: UInt64(seed))
        func pick(_ choices: [String]) -> String { choices[Int(random.below(1 << 16)) % choices.count] }
        func route(_ area: Area, _ extra: String = "") -> String {
            "{ host: '\(area.host)', path: '\(area.path)', caseSensitive: false, respond: {}, \(extra) },"
        }
        var (served, withheld) = (0, 0)
        for _ in 0..<40 {
            var (grants, parts): (String, [String: String]) = ("", [:])
            var areas: [(owner: String, area: Area)] = []
            // The owners of these areas have a route for every request in them.
            var complete: Set<Area> = []
            for name in ["p", "q", "r", "s"] {
                let (hosts, path) = (Set([pick(Self.hosts), pick(Self.hosts)]).sorted(), pick(Self.paths))
                let own = hosts.map { Area(host: $0, path: path) }
                if areas.contains(where: { own.contains($0.area) }) { continue }
                grants += "{ name: '\(name)', hosts: \(hosts), paths: ['\(path)'] },"
                areas += own.map { (name, $0) }
                if random.below(5) == 0 { continue }
                let extra = pick(["", "", "priority: 9", "match: { methods: ['PUT'] }"])
                parts[name] = own.map { route($0, extra) }.joined()
                if !extra.contains("PUT") { complete.formUnion(own) }
            }
            let trusted = ["main", "trusted"].map { name in
                let host = pick(Self.hosts)
                areas.append((name, Area(host: host, path: "/")))
                return route(
                    Area(host: host, path: pick(Self.paths)), pick(["", "match: { clients: ['10.0.0.0/8'] }"]))
            }
            parts["trusted"] = trusted[1]
            let files = try Self.assemble(trusted[0], grants: grants, parts)
            try #require(files.failures.isEmpty, "\(files.failures)")
            let merged = files.merged
            let matcher = StandaloneRouteMatcher(merged.routes, grants: merged.partGrants)
            for _ in 0..<50 {
                let request = Area(
                    host: pick(Self.hosts).replacing("*", with: pick(["c", "c.a"])),
                    path: pick(Self.paths + ["/A", "/ab", "/a/", "/a/B/c", "/b/c"]))
                let including = areas.filter { $0.area.includes(request) }
                let entitled = including.filter { own in !including.contains { own.area.yields(to: $0.area) } }
                let host = pick([request.host, request.host.uppercased(), request.host + ".", request.host + ":80"])
                let url =
                    "http://" + host + pick(["", "/", "/c/.."]) + request.path.replacing("a", with: pick(["a", "%61"]))
                let winner = matcher.find(try SyntheticRequest(method: "GET", url: url)).map { merged.routes[$0.route] }
                if let winner, winner.isConfined {
                    served += 1
                    #expect(entitled.contains { $0.owner == winner.part }, "\(winner.label) got \(url): \(areas)")
                } else if winner == nil {
                    if including.contains(where: { complete.contains($0.area) }) { withheld += 1 }
                    #expect(!entitled.contains { complete.contains($0.area) }, "no route got \(url): \(areas)")
                }
            }
        }
        #expect(served > 200 && withheld > 50)
    }

    @Test func workersAndExplainFollowChangesAroundAnUnchangedPart() throws {
        func configuration(_ grant: String) throws -> GatewayConfiguration {
            try Self.assemble(
                "{ host: 'other', respond: {} }", grants: "{ name: 'team', hosts: ['test'] }, \(grant)",
                ["team": "{ host: 'test', respond: { status: 200 } }"]
            ).merged
        }
        let (whole, divided) = (
            try configuration(""), try configuration("{ name: 'pay', hosts: ['test'], paths: ['/pay'] }")
        )
        let gateway = try TestGateway(whole)
        for (configuration, status) in [(divided, 404), (whole, 200), (divided, 404)] {
            gateway.publish(configuration)
            #expect(gateway.wait { gateway.pool.oldestAdoptedGeneration == gateway.publishedGeneration })
            #expect(try gateway.connect().get("/pay/v2").status == status)
            let request = RequestToExplain(
                method: "GET", url: "http://test/pay/v2", headers: [], client: IPAddress(v4: 1))
            let document = try ExplanationDocument(of: request, in: configuration) { _ in [] }
            #expect(document.status == status)
            #expect(document.steps.contains { $0.decision.contains("another file") } == (status == 404))
        }
    }

    @Test(arguments: [("'*.x.test'", 1), ("'*.x.test', 'a.x.test'", 0)])
    func warnsOfARouteForTheHostOfAPartWithoutAGrant(hosts: String, warnings: Int) throws {
        let files = try Self.assemble(
            "{ host: 'other', respond: {} }", grants: "{ name: 'team', hosts: [\(hosts)] }",
            ["team": "{ host: 'a.x.test', respond: {} }", "trusted": "{ host: 'a.x.test', path: '/a', respond: {} }"])
        for name in ["team", "trusted"] { #expect(files.overlapWarnings(of: name).count == warnings) }
    }
}
